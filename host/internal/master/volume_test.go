package master

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Whatever an agent claims to have, the books don't break.
func TestImpossibleTotals(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(tenant(""))

	port, twice := reservedFor("ports:[80-80]", "", "eng/web"), &linkv1.ResourcesChanged{}
	for _, x := range wire.ToMesos(sumOf(port, port.Flatten()), refined) {
		twice.Resources = append(twice.Resources, encode(x))
	}
	r.say(conn, twice)
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "eng/web", agent, "ports:[80-80]")}, reserving("twice", port)))
	r.wantStatuses(stream, "twice ERROR false")

	const huge, other = "x:9000000000000000", "x(eng):9000000000000000"
	r.changes(conn, huge)
	r.call(id, stream, accepting([]string{r.mustOffer(id, "eng/web", agent, huge)}, command("t", agent, huge)))
	changed := *r.m.agents.get(agent) // a copy, because the rig's own checks would overflow
	changed.Total = reservedFor(other, "")
	changed.updateFree()
	proposal := &allocator.Allocation{Framework: id, Role: "eng/web", Agent: agent, Resources: changed.Total}
	if refused := r.m.refusal(r.m.frameworks.get(id), &changed, proposal); !strings.Contains(refused, "counted") {
		t.Errorf("an offer that overflows: %q", refused)
	}

	var items []string
	for n := range int64(70_000) {
		items = append(items, strconv.FormatInt(n, 36))
	}
	r.changes(conn, "x:{"+strings.Join(items, ",")+"}")
	if total := r.m.State().Agent(agent).Total; total.Size() > maxTotal {
		t.Error("the master calculates with a huge set")
	}
}

// A drain waits until no framework uses the agent. So an operation that takes all of an offer must leave no entry behind.
func TestOperationTakesWholeOffer(t *testing.T) {
	t.Parallel()
	disk := reservedFor("disk:100", "", "eng/web")
	a := &Agent{Total: disk, Free: disk, reported: disk}
	a.offer("f", disk.Allocate("eng/web"))
	a.convert("f", conversion.Conversion{From: disk.Allocate("eng/web")})
	if len(a.Uses) > 0 {
		t.Errorf("the agent still has %v", a.Uses)
	}
}

// sharedVolume returns a shared volume of 1 MB in the role eng.
func sharedVolume(t *testing.T, id string) resource.Resources {
	t.Helper()
	v := slices.Collect(reservedFor("disk:1", "", "eng").All())[0]
	v.Shared, v.Disk = true, &resource.Disk{Persistence: &resource.Persistence{ID: id}, Volume: &resource.Volume{ContainerPath: id}}
	all, err := resource.New(v)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Any number of tasks and offers can have a shared volume. An operation on another one must not add all of those up.
func TestOperationAmongManySharedVolumes(t *testing.T) { //nolint:paralleltest // it counts allocations
	space, old, added := reservedFor("disk:1", "", "eng"), sharedVolume(t, "old"), sharedVolume(t, "new")
	allocations := func(frameworks int) float64 {
		total := sumOf(space, old)
		a := &Agent{Total: total, Free: total, reported: total, AgentDescription: &AgentDescription{
			Capabilities: []mesos.AgentInfo_Capability_Type{mesos.AgentInfo_Capability_RESIZE_VOLUME},
		}}
		for i := range frameworks {
			a.adopt(fmt.Sprint(i), old.Allocate(fmt.Sprint("eng/", i)))
		}
		if a.checkVolumes(conversion.Conversion{From: old, To: space}) == nil {
			t.Error("a volume that is in use can be destroyed")
		}
		a.offer("f", space.Allocate("eng"))
		convert := func(from, to, free resource.Resources) {
			err := a.checkVolumes(conversion.Conversion{From: from, To: to})
			if a.convert("f", conversion.Conversion{From: from.Allocate("eng"), To: to.Allocate("eng")}); err != nil || !a.Free.Equal(free) {
				t.Fatalf("after %s became %s, %s is free: %v", from, to, a.Free, err)
			}
		}
		return testing.AllocsPerRun(1, func() {
			convert(space, added, sumOf(old, added))
			convert(added, space, old)
		})
	}
	if few, many := allocations(1), allocations(200); many > 2*few {
		t.Errorf("the operations took %v allocations among 200 frameworks, and %v with one", many, few)
	}
}

// Each framework and role repeats the reservations that it uses. A principal can't make that grow without a limit, and once it's large, each
// operation on the agent gets its own step.
func TestReservationInManyFrameworks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	r.changes(conn, bulky("cpus:100"))
	offered := bulky("cpus:1")
	one, _ := resource.Parse(offered, "*")
	launches := func(principal string) bool {
		stream, id := r.subscribe(tenant(principal))
		task := command("t", agent, "cpus:1")
		task.Resources = wire.ToMesos(one, refined)
		r.call(id, stream, accepting([]string{r.mustOffer(id, "eng/web", agent, offered)}, task))
		return r.m.State().Task(id, "t") != nil
	}
	for i := range maxTotal/bulkySize + 1 {
		if got, want := launches("mallory"), i < maxTotal/bulkySize; got != want {
			t.Fatalf("framework %d: launched is %t", i, got)
		}
	}
	if !launches("shop") {
		t.Error("another principal can't launch")
	}

	const calls = 20
	stream, id := r.subscribe(tenant("mallory"))
	ops := slices.Repeat([]*mesos.Offer_Operation{unreserving("", reservedFor("cpus:1", "", "eng"))}, calls)
	accept := acceptingOps([]string{r.mustOffer(id, "eng/web", agent, offered)}, ops...)
	r.m.Step(r.now, Call{Framework: id, Stream: stream, Call: accept})
	steps := 1
	for ; r.m.Unfinished(); steps++ {
		r.m.Step(r.now, TimerFired{ID: TimerID{Kind: TimerWork}})
	}
	if steps < calls {
		t.Errorf("%d operations took %d steps", calls, steps)
	}
}
