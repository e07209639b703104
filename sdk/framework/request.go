package framework

import (
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Request tells the allocator what the framework is waiting for, so that other frameworks' smaller tasks can't starve it. Each entry
// lists one task's resources, and may name an agent. While the framework's role is below its fair share, the allocator saves freed
// resources until all entries fit, and then offers them. A framework with several roles must set AllocationInfo in the resources.
//
// Each call replaces the previous request, which otherwise survives resubscription. Call Request without entries once
// the tasks are launched. Mesos ignores requests.
func (f *Framework) Request(tasks ...*mesos.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.request = tasks
	f.sendRequest()
}

// sendRequest queues a REQUEST call. The caller must hold f.mu, so that the latest request is queued last.
func (f *Framework) sendRequest() {
	f.calls.push(&scheduler.Call{Type: scheduler.Call_REQUEST.Enum(), Request: &scheduler.Call_Request{Requests: f.request}})
}
