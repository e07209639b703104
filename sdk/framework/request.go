package framework

import (
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Request says what the framework is waiting for, so that smaller tasks of others can't starve it. Each entry has the resources of one
// task, and may name an agent. While the framework's role is below its fair share, the allocator keeps what becomes free until all
// entries fit, and then offers it. A framework with several roles sets AllocationInfo in the resources.
//
// Request replaces the earlier request, and also holds for later subscriptions. Call it without entries once the tasks are launched.
// Mesos ignores requests.
func (f *Framework) Request(tasks ...*mesos.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.request = tasks
	f.sendRequest()
}

// sendRequest needs f.mu, so that the latest request is the last in the queue.
func (f *Framework) sendRequest() {
	f.calls.push(&scheduler.Call{Type: scheduler.Call_REQUEST.Enum(), Request: &scheduler.Call_Request{Requests: f.request}})
}
