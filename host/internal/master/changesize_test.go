package master

import (
	"fmt"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A change counts what it keeps in memory. Otherwise a few calls of a large framework would end everybody's event streams.
func TestSuppressingIsASmallChange(t *testing.T) {
	t.Parallel()
	info := framework("x")
	for n := range 700 {
		info.Roles = append(info.Roles, fmt.Sprintf("eng/%d/a/a/a/a/a/a/a", n))
	}
	old := &Framework{Encoded: encode(info), Roles: info.Roles, charged: sizeOf(info, nil)}
	suppressed, updated := *old, *old
	suppressed.Suppressed, updated.Encoded = info.Roles[:1], encode(&mesos.FrameworkInfo{User: new(""), Name: new("")})
	if size := (FrameworkChange{Old: old, New: &suppressed}).Size(); size > 1000 {
		t.Errorf("suppressing a role counts as %d bytes", size)
	}
	if size := (FrameworkChange{Old: old, New: &updated}).Size(); size < len(old.Encoded) || size > 5*len(old.Encoded) {
		t.Errorf("replacing %d bytes counts as %d", len(old.Encoded), size)
	}
}

// Changes of tasks keep their framework in memory, so each copy of its large parts must count, even if it's equal to the last.
func TestEqualCopiesAreCounted(t *testing.T) {
	t.Parallel()
	r, info := newRig(t), framework("x", mesos.FrameworkInfo_Capability_MULTI_ROLE)
	info.Roles = []string{"eng"}
	stream, id := r.subscribe(info, "eng")
	update := &scheduler.Call_UpdateFramework{FrameworkInfo: withID(info, id)}
	for _, call := range []*scheduler.Call{
		{Type: scheduler.Call_SUPPRESS.Enum()}, {Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: update},
	} {
		for range 2 { // the second call changes nothing
			before, _ := r.m.Changes()
			r.call(id, stream, call)
			after, changes := r.m.Changes()
			old, now := before.Framework(id), after.Framework(id)
			if copied := !sameMemory(old.Encoded, now.Encoded) || !sameMemory(old.Suppressed, now.Suppressed); copied && len(changes) == 0 {
				t.Errorf("the copy that %s has made isn't counted", call.GetType())
			}
		}
	}
}

// A state that somebody still reads keeps operations and executors in memory, so their removal counts for their principal.
func TestRemovalsAreCounted(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(tenant("alice"))
	group := grouping("e", command("t", agent, "cpus:0.1"))
	group.LaunchGroup.Executor.Data = make([]byte, 10<<10)
	offer := r.mustOffer(id, "eng/web", agent, "cpus:4;mem:1024;disk:100")
	r.call(id, stream, acceptingOps([]string{offer}, reserving("op", reservedFor("cpus:1", "alice", "eng/web")), group))
	r.say(conn, operationEnded(r.ordered(conn)[0], finished, 1))
	counts := func(what string, least int, remove func()) {
		r.m.Changes()
		remove()
		_, changes := r.m.Changes()
		if !slices.ContainsFunc(changes, func(c Change) bool { return c.Owner() == "alice" && c.Size() > least }) {
			t.Errorf("the changes after the removal of an %s are %v", what, changes)
		}
	}
	counts("operation", changeOverhead, func() { r.call(id, stream, ackingOperation(agent, "op", 1)) })
	counts("executor", 10<<10, func() { r.say(conn, &linkv1.ExecutorExited{FrameworkId: id, ExecutorId: "e"}) })
}

// A tenant can change an agent's total thousands of times while its event stream lags. Each old version of the agent has its own copy of
// what is used and offered.
func TestUpdatesKeepNoAgents(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	r.m.Changes()
	r.changes(conn, "cpus:100")
	_, changes := r.m.Changes()
	if len(changes) != 1 {
		t.Fatalf("the changes are %v", changes)
	}
	if c, ok := changes[0].(AgentUpdate); !ok || c.ID != agent || c.Size() < changeOverhead {
		t.Errorf("the change is %#v", changes[0])
	}
}

// Decoded resources take several times as much memory as they do in a task's description.
func TestResourcesOfRemovedTasksAreCounted(t *testing.T) {
	t.Parallel()
	large, _ := resource.Parse(bulky("cpus:1"), "*")
	if size := (TaskChange{Old: &Task{Resources: large}}).Size(); size < bulkySize {
		t.Errorf("removing a task with %d bytes of resources counts as %d", bulkySize, size)
	}
}
