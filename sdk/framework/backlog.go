package framework

import (
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

const (
	// maxUnread limits the droppable events that wait for a handler, in bytes. Nothing else slows down an executor.
	maxUnread = 16 << 20
	// messageOverhead is about how much memory an empty message takes.
	messageOverhead = 512
	// partOverhead is about how much memory an item of a list takes, such as a label. In protobuf, it can be as short as 2 bytes.
	partOverhead = 128
	// smallUpdate is the size in bytes up to which an update is always kept, because its agent takes seconds to repeat it.
	smallUpdate = 4 << 10
)

// droppable reports whether an event may be dropped to save memory. Mesos doesn't promise to deliver messages, and it repeats an
// update that has a UUID until that is acknowledged.
func droppable(e *scheduler.Event) bool {
	return e.GetType() == scheduler.Event_MESSAGE || len(e.GetUpdate().GetStatus().GetUuid()) > 0 && sizeOf(e) > smallUpdate
}

// sizeOf estimates the memory that an event takes, besides messageOverhead. Only updates have lists that an executor can fill.
func sizeOf(e *scheduler.Event) int {
	const shortestLabel = 4
	status := e.GetUpdate().GetStatus()
	parts := len(status.GetLabels().GetLabels()) + proto.Size(status.GetLimitation())/shortestLabel
	for _, n := range status.GetContainerStatus().GetNetworkInfos() {
		parts += 1 + len(n.GetIpAddresses()) + len(n.GetGroups()) + len(n.GetLabels().GetLabels()) + len(n.GetPortMappings())
	}
	return proto.Size(e) + partOverhead*parts
}

// Backlog keeps executors from filling a slow scheduler's memory with events. You need one only if you queue events yourself,
// because [Framework] has its own. The zero value is ready to use, and it's safe for concurrent use.
type Backlog struct{ bytes atomic.Int64 }

// Admit reports whether to keep an event. If you keep it, call done once you've handled it. When 16 MiB of messages and large
// updates are waiting, Admit refuses new ones. Don't acknowledge a refused update: its agent sends it again.
func (b *Backlog) Admit(e *scheduler.Event) (done func(), ok bool) {
	if !droppable(e) {
		return func() {}, true
	}
	if b.bytes.Load() >= maxUnread {
		return nil, false
	}
	size := int64(messageOverhead + sizeOf(e))
	b.bytes.Add(size)
	return func() { b.bytes.Add(-size) }, true
}
