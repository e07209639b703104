package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// largeUses are the ways in which a framework can make the description of what it uses on an agent nearly as large as it may be.
var largeUses = map[string]func(d *discard, info *mesos.FrameworkInfo, size int){
	"many roles": func(d *discard, info *mesos.FrameworkInfo, size int) {
		for _, role := range info.GetRoles()[:size] {
			d.launchWhole(role, "cpus:0.001;mem:0.01;disk:0.01;a:1;b:1")
		}
	},
	"many ranges": func(d *discard, info *mesos.FrameworkInfo, size int) {
		for task := range size / 100 {
			var ranges []string
			for n := range 1000 {
				ranges = append(ranges, fmt.Sprintf("%d-%[1]d", 2*(1000*task+n)+1))
			}
			d.launchWhole(info.GetRoles()[0], "ports:["+strings.Join(ranges, ",")+"]")
		}
	},
}

// withLargeUse returns a master with a framework that has a large use, and a call that launches more tasks.
func withLargeUse(tb testing.TB, fill func(*discard, *mesos.FrameworkInfo, int), size, tasks int) (*discard, Call) {
	d := &discard{rig: newRig(tb, func(c *Config) { c.MaxAgentShare = usualCaps })}
	agent, conn := agentInfo("", "h1"), d.connect("h1")
	agent.Resources = wire.ToMesos(mustParse("cpus:8;mem:8192;disk:1000;a:1000;b:1000;ports:[1-65535]"), stored)
	d.say(conn, registering(agent, nil))
	d.agents, d.conns = []string{d.registered(conn)}, []ConnID{conn}
	info := tenant("greedy")
	for n := range MaxRoles - 1 {
		info.Roles = append(info.Roles, fmt.Sprint("r", n))
	}
	d.stream, d.id = d.subscribe(info)
	fill(d, info, size)
	var more []*mesos.TaskInfo
	for n := range tasks {
		more = append(more, command(fmt.Sprint("more", n), d.agents[0], fmt.Sprintf("mem:0.01;ports:[%d-%[1]d]", 40000+n)))
	}
	return d, d.event(accepting([]string{d.offeredTo("eng/web", d.agents[0], mustParse("mem:100;ports:[40000-49999]"))}, more...))
}

// launchWhole launches a task that takes a whole offer.
func (d *discard) launchWhole(role, text string) {
	offer := d.offeredTo(role, d.agents[0], mustParse(text))
	d.finish(d.event(accepting([]string{offer}, command(fmt.Sprint("t", d.n), d.agents[0], text))))
}

// finish handles an event to its end, and returns the number of steps and the time of the slowest.
func (d *discard) finish(ev Event) (steps int, slowest time.Duration) {
	for work := true; work; work = d.m.Unfinished() {
		began := time.Now()
		d.do(ev)
		steps, slowest, ev = steps+1, max(slowest, time.Since(began)), TimerFired{ID: TimerID{Kind: TimerWork}}
	}
	return steps, slowest
}

// BenchmarkLargeUse measures the slowest step of launching and removing the tasks of such a framework.
func BenchmarkLargeUse(b *testing.B) {
	for name, fill := range largeUses {
		b.Run(name, func(b *testing.B) {
			var launch, teardown time.Duration
			for b.Loop() {
				d, call := withLargeUse(b, fill, MaxRoles, 300)
				_, launch = d.finish(call)
				b.ReportMetric(float64(d.m.State().Agent(d.agents[0]).Used().Size())/1024, "use-KiB")
				_, teardown = d.finish(Teardown{Framework: d.id})
			}
			b.ReportMetric(launch.Seconds()*1000, "launch-ms")
			b.ReportMetric(teardown.Seconds()*1000, "teardown-ms")
		})
	}
}

// Each such task takes about a millisecond, and everybody else waits for the end of the step.
func TestLargeUseEndsSteps(t *testing.T) {
	t.Parallel()
	const tasks = 20
	for name, fill := range largeUses {
		d, call := withLargeUse(t, fill, 100, tasks)
		before := d.m.tasks.len()
		if steps, _ := d.finish(call); steps < tasks || d.m.tasks.len() != before+tasks {
			t.Errorf("%s: %d tasks were launched in %d steps", name, d.m.tasks.len()-before, steps)
		}
		if steps, _ := d.finish(Teardown{Framework: d.id}); steps < tasks {
			t.Errorf("%s: the teardown took %d steps", name, steps)
		}
	}
}

// scatteredPorts returns a little mem, and n nonadjacent ports.
func scatteredPorts(n int) resource.Resources {
	var ranges []string
	for i := range n {
		ranges = append(ranges, fmt.Sprintf("%d-%[1]d", 2*i+1))
	}
	return mustParse("mem:1;ports:[" + strings.Join(ranges, ",") + "]")
}

// Each task or operation that fails quotes the whole offer, which takes milliseconds if the offer has thousands of ranges.
func TestLargeOffersShortenTheStepsOfAnAccept(t *testing.T) {
	t.Parallel()
	const parts, mostInStep = 100, 20
	unreserve := &mesos.Offer_Operation{
		Type: mesos.Offer_Operation_UNRESERVE.Enum(), Unreserve: &mesos.Offer_Operation_Unreserve{Resources: withLabels(1, 0)},
	}
	d, _ := withLargeUse(t, largeUses["many ranges"], 0, 0)
	offer := func() []string { return []string{d.offeredTo("eng/web", d.agents[0], scatteredPorts(3000))} }
	if steps, _ := d.finish(d.event(acceptingOps(offer(), slices.Repeat([]*mesos.Offer_Operation{unreserve}, parts)...))); steps < parts/mostInStep {
		t.Errorf("%d operations took %d steps", parts, steps)
	}
	if steps, _ := d.finish(d.event(accepting(offer(), slices.Repeat([]*mesos.TaskInfo{command("t", d.agents[0], "mem:2")}, parts)...))); steps < parts/mostInStep {
		t.Errorf("%d tasks took %d steps", parts, steps)
	}
}

func TestLargeOffersAreMadeInSeveralSteps(t *testing.T) {
	t.Parallel()
	const agents = 30
	d, ports, proposals := newDiscard(t, 0), scatteredPorts(3000), Allocations{Generation: 1}
	for n := range agents {
		host := fmt.Sprint("h", n)
		info, conn := agentInfo("", host), d.connect(host)
		info.Resources = wire.ToMesos(mustParse("mem:1;ports:[1-65535]"), stored)
		d.say(conn, registering(info, nil))
		proposals.Batch = append(proposals.Batch, allocator.Allocation{Framework: d.id, Role: "*", Agent: d.registered(conn), Resources: ports})
	}
	if steps, _ := d.finish(proposals); steps < 2 || d.m.offers.len() != agents {
		t.Errorf("%d offers were made in %d steps", d.m.offers.len(), steps)
	}
}
