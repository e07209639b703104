package framework

import (
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Request tells the allocator which tasks the framework is waiting to launch, so that other frameworks' smaller tasks can't starve it.
// Each argument lists one task's resources, and may name an agent. While the framework's role is below its fair share, the allocator saves
// freed resources until all the tasks fit, and then offers them. A framework with several roles must set AllocationInfo in the resources.
//
// A request stays in effect, even across resubscription, until the next call replaces it. Once the tasks are launched,
// call Request without arguments. Mesos ignores requests.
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
