package master

import (
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/conversion"
	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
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
