package master

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// demandMirror records what an allocator would learn from Waiting and InUse updates. Every test that uses a rig checks it.
type demandMirror struct {
	waiting map[string][]allocator.Request
	inUse   map[useRef]resource.Resources
}

func (d *demandMirror) apply(t failer, m *mirror, u allocator.Update) {
	if d.waiting == nil {
		d.waiting, d.inUse = map[string][]allocator.Request{}, map[useRef]resource.Resources{}
	}
	switch u := u.(type) {
	case allocator.Waiting:
		if _, known := m.frameworks[u.Framework]; !known {
			t.Fatalf("the unknown framework %s is waiting", u.Framework)
		}
		d.waiting[u.Framework] = u.Requests
	case allocator.FrameworkRemoved:
		delete(d.waiting, u.ID)
	case allocator.InUse:
		if _, known := m.agents[u.Agent]; !known {
			t.Fatalf("the unknown agent %s is in use", u.Agent)
		}
		ref := useRef{u.Framework, u.Agent}
		if d.inUse[ref] = u.Resources; u.Resources.IsEmpty() {
			delete(d.inUse, ref)
		}
	case allocator.AgentRemoved:
		maps.DeleteFunc(d.inUse, func(ref useRef, _ resource.Resources) bool { return ref.agent == u.ID })
	}
}

// check verifies that applying the incremental updates has produced the same state as a fresh snapshot.
func (d *demandMirror) check(t failer, snapshot *demandMirror, s *State) {
	t.Helper()
	if !maps.EqualFunc(d.inUse, snapshot.inUse, resource.Resources.Equal) {
		t.Fatalf("by the updates, %v is in use; by a snapshot, %v", d.inUse, snapshot.inUse)
	}
	if !maps.EqualFunc(d.waiting, snapshot.waiting, func(a, b []allocator.Request) bool { return reflect.DeepEqual(a, b) }) {
		t.Fatalf("by the updates, %v are waiting; by a snapshot, %v", d.waiting, snapshot.waiting)
	}
	for id, requests := range d.waiting {
		if len(requests) > 0 && !s.Framework(id).Connected {
			t.Fatalf("framework %s is waiting, but isn't connected", id)
		}
	}
}

// requestEntry returns an entry of a REQUEST call. The role and the agent may be empty.
func requestEntry(role, agent, text string) *mesos.Request {
	entry := &mesos.Request{Resources: command("", "", text).GetResources()}
	for _, r := range entry.GetResources() {
		if role != "" {
			r.AllocationInfo = &mesos.Resource_AllocationInfo{Role: &role}
		}
	}
	if agent != "" {
		entry.AgentId = agentID(agent)
	}
	return entry
}

func requestCall(entries ...*mesos.Request) *scheduler.Call {
	return &scheduler.Call{Type: scheduler.Call_REQUEST.Enum(), Request: &scheduler.Call_Request{Requests: entries}}
}

// mustWaitFor checks what the allocator was told about a framework's requests.
func (r *rig) mustWaitFor(framework string, want ...string) {
	r.t.Helper()
	var got []string
	for _, request := range r.mirror.demand.waiting[framework] {
		for _, p := range request.Pieces {
			got = append(got, fmt.Sprintf("%s since %v: %d of %s on %q", request.Role, request.Since.Sub(testStart), p.Count, p.Amounts, p.Agent))
		}
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("the framework waits for %q, want %q", got, want)
	}
}

func TestRequestsReplaceEachOther(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	stream, id := r.subscribe(framework("f"))
	small, pinned := requestEntry("", "", "cpus:1"), requestEntry("", "S1", "cpus:2;ports:[1-3]")
	r.call(id, stream, requestCall(small, pinned, small))
	first := []string{`* since 0s: 2 of cpus:1 on ""`, `* since 0s: 1 of cpus:2; ports:3 on "S1"`}
	r.mustWaitFor(id, first...)
	r.advance(time.Second)
	r.call(id, stream, requestCall(pinned, small, small))
	r.mustWaitFor(id, first...)
	r.call(id, stream, requestCall(slices.Repeat([]*mesos.Request{small}, 1000)...))
	r.mustWaitFor(id, `* since 1s: 1000 of cpus:1 on ""`)
	r.call(id, stream, requestCall())
	r.mustWaitFor(id)
}

func TestRequestsNeedOneOfTheFrameworksRoles(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	info := framework("f", mesos.FrameworkInfo_Capability_MULTI_ROLE)
	info.Roles = []string{"a", "b"}
	stream, id := r.subscribe(info)
	mixed := &mesos.Request{Resources: append(requestEntry("a", "", "cpus:5").GetResources(), requestEntry("b", "", "mem:5").GetResources()...)}
	r.call(id, stream, requestCall(
		requestEntry("b", "", "cpus:2"), requestEntry("a", "", "cpus:1"), requestEntry("", "", "cpus:3"), requestEntry("c", "", "cpus:4"), mixed, &mesos.Request{}))
	r.mustWaitFor(id, `a since 0s: 1 of cpus:1 on ""`, `b since 0s: 1 of cpus:2 on ""`)
	info.Id, info.Roles = &mesos.FrameworkID{Value: &id}, []string{"b"}
	r.call(id, stream, &scheduler.Call{Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{FrameworkInfo: info}})
	r.mustWaitFor(id, `b since 0s: 1 of cpus:2 on ""`)
}

func TestRequestsEndWithTheStream(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(r *rig, id string, stream StreamID){
		"disconnect": func(r *rig, id string, stream StreamID) { r.step(StreamClosed{Framework: id, Stream: stream}) },
		"teardown": func(r *rig, id string, stream StreamID) {
			r.call(id, stream, &scheduler.Call{Type: scheduler.Call_TEARDOWN.Enum()})
		},
		"failover": func(r *rig, id string, _ StreamID) { r.subscribe(r.m.State().Framework(id).Info()) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			stream, id := r.subscribe(framework("f"))
			r.call(id, stream, requestCall(requestEntry("", "", "cpus:1")))
			r.mustWaitFor(id, `* since 0s: 1 of cpus:1 on ""`)
			end(r, id, stream)
			r.mustWaitFor(id)
		})
	}
}

func TestRequestsCountTowardThePrincipalsMemory(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes = 64 << 10 })
	stream, id := r.subscribe(framework("f"))
	r.call(id, stream, requestCall(requestEntry("", "", "cpus:1")))
	r.mustWaitFor(id, `* since 0s: 1 of cpus:1 on ""`)
	r.call(id, stream, requestCall(requestEntry("", strings.Repeat("a", 32<<10), "cpus:1")))
	r.mustWaitFor(id)
}

func TestInUseFollowsTasksButNotOffers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h")
	stream, id := r.subscribe(framework("f"))
	mustReport := func(want ...string) {
		t.Helper()
		var got []string
		for _, e := range r.did {
			if u, ok := e.(AllocatorUpdate); ok {
				if inUse, ok := u.Update.(allocator.InUse); ok {
					got = append(got, inUse.Resources.String())
				}
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("InUse has %q, want %q", got, want)
		}
	}
	offer := r.mustOffer(id, "*", agent, "cpus:4")
	mustReport()
	r.call(id, stream, accepting([]string{offer}, command("t", agent, "cpus:1"), command("u", agent, "cpus:2")))
	mustReport("cpus(allocated: *):3")
	r.say(conn, update(id, agent, "t", 1, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
	mustReport("cpus(allocated: *):2")
	r.say(conn, update(id, agent, "u", 2, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
	mustReport("{}")
}

func TestLargeUseIsReportedByItsAmounts(t *testing.T) {
	t.Parallel()
	all := []resource.Resource{{Name: "cpus", Scalar: 500, Role: "a", Revocable: true}}
	for i := range 1000 {
		reserved := []resource.Reservation{{Role: "b", Type: resource.Dynamic, Principal: fmt.Sprint(i), HasPrincipal: true}}
		all = append(all, resource.Resource{Name: "cpus", Scalar: 1000, Role: "b", Reservations: reserved})
	}
	used, err := resource.New(all...)
	if err != nil {
		t.Fatal(err)
	}
	got := shortened(used)
	if got.Len() != 2 || got.AllocatedTo("a").Revocable().Amount("cpus") != 500 || got.AllocatedTo("b").NonRevocable().Amount("cpus") != 1000*1000 {
		t.Errorf("got %.200s", got)
	}
}
