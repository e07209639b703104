package link

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// An order tells an agent to kill a task or to shut down an executor. Clients can repeat orders as often as they like, which must
// not get the agent disconnected. But the first one must arrive, and so must a shorter grace period. So in a crowded queue, a
// repeat is merged into the order that already waits.

// target is a task or an executor. A command task is both, with the same ID.
type target struct{ framework, id string }

// targetOf returns what a message ends, and whether it is an order.
func targetOf(msg *linkv1.ToAgent) (target, bool) {
	if k := msg.GetKillTask(); k != nil {
		return target{k.GetFrameworkId(), k.GetTaskId()}, true
	}
	s := msg.GetShutdownExecutor()
	return target{s.GetFrameworkId(), s.GetExecutorId()}, s != nil
}

// Orders tracks the queued KILL and SHUTDOWN messages that repeats can be merged into. The zero value is ready.
type Orders map[target][]*linkv1.ToAgent

// merge reports whether a message was merged into one that is still queued. If it wasn't, the caller must queue it.
func (c *conn) merge(msg *linkv1.ToAgent) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.orders.Merge(msg, c.data.len())
}

// Merge reports whether msg was merged into a queued message. Call it before queuing any message; queued is the length of the queue.
// If msg wasn't merged, the caller must queue it, and call Forget when it leaves the queue.
func (o *Orders) Merge(msg *linkv1.ToAgent, queued int) bool {
	at, isOrder := targetOf(msg)
	if !isOrder {
		o.forgetBefore(msg)
		return false
	}
	if slices.ContainsFunc((*o)[at], func(old *linkv1.ToAgent) bool { return absorb(old.GetKillTask(), msg.GetKillTask()) }) {
		return true
	}
	if queued >= crowded {
		if k := msg.GetKillTask(); k != nil {
			msg.Body = &linkv1.ToAgent_KillTask{KillTask: proto.CloneOf(k)} // the master keeps the original
		}
		if *o == nil {
			*o = Orders{}
		}
		(*o)[at] = append((*o)[at], msg)
	}
	return false
}

// absorb merges a later order for the same target into an earlier one, and reports whether it could. Nil stands for a shutdown.
func absorb(old, later *linkv1.KillTask) bool {
	if old == nil || later == nil {
		return old == later
	}
	had, has := graceOf(old), graceOf(later)
	if old.GetKilledBy() != later.GetKilledBy() || (had == nil) != (has == nil) { // only the agent knows the default
		return false
	}
	if has.GetNanoseconds() < had.GetNanoseconds() {
		old.KillPolicy = later.GetKillPolicy()
	}
	return true
}

func graceOf(k *linkv1.KillTask) *mesos.DurationInfo {
	var policy mesos.KillPolicy
	_ = proto.Unmarshal(k.GetKillPolicy(), &policy) // the master has encoded it
	return policy.GetGracePeriod()
}

// forgetBefore stops merging into earlier orders if msg launches their target again or registers the agent. An order that moved
// ahead of such a message would have no effect.
func (o *Orders) forgetBefore(msg *linkv1.ToAgent) {
	if msg.GetRegistered() != nil {
		*o = nil
	}
	if len(*o) == 0 {
		return
	}
	framework, executor, tasks := msg.Launches() // IDs can be used again
	for _, id := range append(tasks, executor) {
		delete(*o, target{framework, id})
	}
}

// Forget stops merging repeats into msg.
func (o *Orders) Forget(msg *linkv1.ToAgent) {
	at, _ := targetOf(msg)
	if rest := slices.DeleteFunc((*o)[at], func(old *linkv1.ToAgent) bool { return old == msg }); len(rest) > 0 {
		(*o)[at] = rest
	} else if delete(*o, at); len(*o) == 0 {
		*o = nil // maps don't shrink
	}
}
