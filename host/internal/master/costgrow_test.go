package master

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// shape says how far a tenant tries to grow in each dimension. The master's limits may stop it earlier.
type shape struct {
	frameworks, roles, roleLength int
	// reservations are refined depth times, and have labels on each level.
	reservations, depth, labels, reservedRanges int
	volumes                                     int
	shared                                      bool
	// Each task has ranges, up to parts reservations and as many volumes, and lists each shared volume copies times.
	tasks, ranges, parts, copies int
	executor                     string
	offers                       int
	// overcommitted makes the agent lose CPUs that are in use.
	overcommitted bool
}

func draw[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func randomShape(r *rand.Rand) shape {
	s := shape{
		frameworks: draw(r, 1, 1, 1, 12, 200, 2000), roles: draw(r, 1, 15, 100, 950), roleLength: draw(r, 1, 1, 200),
		reservations: draw(r, 0, 0, 20, 150, 500), depth: draw(r, 1, 1, 1, 2, 10), labels: draw(r, 1, 1, 16, 100),
		reservedRanges: draw(r, 0, 0, 0, 1000), volumes: draw(r, 0, 10, 300, 300), shared: r.IntN(4) > 0,
		tasks: draw(r, 50, 500, 5000), ranges: draw(r, 0, 1, 15, 140, 1000), parts: draw(r, 0, 1, 60, 500), copies: draw(r, 1, 1, 10, 500),
		executor: draw(r, "none", "one", "own", "group"), offers: draw(r, 0, 15, 200, 1000), overcommitted: r.IntN(3) == 0,
	}
	s.roles = min(s.roles, max(1, 4000/s.frameworks))
	return s
}

// grower plays a tenant, its only agent, and the allocator.
type grower struct {
	*meter
	shape
	random     *rand.Rand
	conn       ConnID
	agentID    string
	frameworks []string
	// bystander is a framework of another principal.
	bystander string
	// levels are the roles of the reservations. All of subroles are below the last one.
	levels, subroles []string
	// seq makes names unique, and turn selects the next framework and role.
	seq, turn int
	// port is the latest even port that a task or a reservation got, and oddPort the latest in an offer.
	port, oddPort uint64
}

const (
	grownPrincipal = "mallory"
	grownTotal     = "cpus:1000;mem:1000000;disk:1000000;ports:[1-65535]"
)

func newGrower(t *testing.T, random *rand.Rand, s shape) *grower {
	g := &grower{meter: newMeter(t), shape: s, random: random}
	for n := range g.depth {
		g.levels = append(g.levels, "e"+strings.Repeat("/e", n))
	}
	for n := range g.roles {
		g.subroles = append(g.subroles, fmt.Sprint(g.base(), "/", strings.Repeat("r", g.roleLength), n))
	}
	g.conn = g.connect("h1")
	g.say(g.conn, registering(g.agentInfo(), nil))
	g.agentID = g.registered(g.conn)
	_, g.bystander = g.subscribe(tenant("shop"))
	return g
}

func (g *grower) base() string  { return g.levels[len(g.levels)-1] }
func (g *grower) agent() *Agent { return g.m.agents.get(g.agentID) }

func (g *grower) name() string {
	g.seq++
	return fmt.Sprint(g.seq)
}

func (g *grower) agentInfo() *mesos.AgentInfo {
	info := agentInfo(g.agentID, "h1")
	info.Resources = wire.ToMesos(mustParse(grownTotal), refined)
	return info
}

func (g *grower) frameworkInfo(id string) *mesos.FrameworkInfo {
	info := tenant(grownPrincipal)
	info.Capabilities = append(info.Capabilities, &mesos.FrameworkInfo_Capability{Type: mesos.FrameworkInfo_Capability_SHARED_RESOURCES.Enum()})
	info.Roles, info.FailoverTimeout = g.subroles, new(3600.0)
	if len(g.frameworks) == 0 || id == g.frameworks[0] {
		info.Roles = slices.Concat(g.levels, g.subroles)
	}
	if id != "" {
		info.Id = &mesos.FrameworkID{Value: &id}
	}
	return info
}

// next returns each framework and role in turn.
func (g *grower) next() (framework, role string) {
	g.turn++
	n := len(g.frameworks)
	return g.frameworks[g.turn%n], g.subroles[g.turn/n%len(g.subroles)]
}

func (g *grower) send(framework string, c *scheduler.Call, more ...*scheduler.Call) {
	if f := g.m.frameworks.get(framework); f != nil {
		g.step(Call{Framework: framework, Stream: f.Stream, Call: c, Constraints: constraintsIn(c), More: more})
	}
}

// proposal adds the shared volumes that the role can use, as allocators do.
func (g *grower) proposal(framework, role string, r resource.Resources) allocator.Allocation {
	return allocator.Allocation{Framework: framework, Role: role, Agent: g.agentID, Resources: sumOf(r, g.agent().Total.Shared()).AllocatableTo(role)}
}

// acceptAll offers all that is free, and accepts it. The agent finishes the operations.
func (g *grower) acceptAll(framework, role string, ops ...*mesos.Offer_Operation) {
	id := fmt.Sprintf("%s-O%d", g.cfg.ID, g.m.nextOffer)
	g.step(Allocations{Generation: 1, Batch: []allocator.Allocation{g.proposal(framework, role, g.agent().Free.NonShared())}})
	g.send(framework, acceptingOps([]string{id}, ops...))
	for _, o := range slices.Collect(g.m.operationsPending.all(queueOf(g.agentID, grownPrincipal))) {
		g.say(g.conn, &linkv1.OperationUpdate{OperationUuid: o.UUID[:], Status: &linkv1.OperationStatus{
			State: int32(mesos.OperationState_OPERATION_FINISHED), Uuid: uuidOf(1),
		}})
	}
}

func (g *grower) grow() {
	g.doing = "subscribe"
	for range g.shape.frameworks {
		if _, id := g.subscribe(g.frameworkInfo("")); id != "" {
			g.frameworks = append(g.frameworks, id)
		}
	}
	g.doing = "reserve and create"
	g.reserve(mustParse("disk:10000"), 1, 0)
	parts := []func(){
		func() { g.reserve(mustParse("mem:100"), g.reservations, g.labels) },
		func() { g.reserve(g.takePorts(g.reservedRanges), min(1, g.reservedRanges), 0) },
		func() { g.acceptAll(g.frameworks[0], g.base(), g.creating(g.volumes, g.shared)...) },
	}
	for _, i := range g.random.Perm(len(parts)) { // they compete for the same room
		parts[i]()
	}
	g.doing = "launch"
	g.launchTasks()
	g.holdOffers()
}

// reservation returns a reservation whose labels aren't in order, and differ from those of others only at the end.
func reservation(role string, labels, n int) resource.Reservation {
	v := resource.Reservation{Type: resource.Dynamic, Role: role, Principal: grownPrincipal, HasPrincipal: true}
	for i := 1; i < labels; i++ {
		v.Labels = append(v.Labels, resource.Label{Key: fmt.Sprint(labels - i)})
	}
	if labels > 0 {
		v.Labels = append(v.Labels, resource.Label{Key: fmt.Sprint("z", n)})
	}
	return v
}

// reserve makes up to n different reservations of r, each through all levels.
func (g *grower) reserve(r resource.Resources, n, labels int) {
	for i := range n {
		before, to := g.agent().Total, r
		for _, role := range g.levels {
			to, _ = to.PushReservation(reservation(role, labels, i))
			g.acceptAll(g.frameworks[0], role, reserving(g.name(), to))
		}
		if g.agent().Total.Equal(before) {
			return
		}
	}
}

// space returns some of the reserved disk.
func (g *grower) space(amount string) resource.Resources {
	r := mustParse("disk:" + amount)
	for _, role := range g.levels {
		r, _ = r.PushReservation(reservation(role, 0, 0))
	}
	return r
}

// creating returns a CREATE for each of n volumes.
func (g *grower) creating(n int, shared bool) (ops []*mesos.Offer_Operation) {
	for range n {
		v, id := slices.Collect(g.space("2").All())[0], g.name()
		v.Shared, v.Disk = shared, &resource.Disk{
			Persistence: &resource.Persistence{ID: id, Principal: grownPrincipal, HasPrincipal: true}, Volume: &resource.Volume{ContainerPath: id},
		}
		ops = append(ops, &mesos.Offer_Operation{
			Id: &mesos.OperationID{Value: &id}, Type: mesos.Offer_Operation_CREATE.Enum(),
			Create: &mesos.Offer_Operation_Create{Volumes: wire.ToMesos(collection(v), refined)},
		})
	}
	return ops
}

func collection(parts ...resource.Resource) resource.Resources {
	r, err := resource.New(parts...)
	if err != nil {
		panic(err)
	}
	return r
}

// takePorts returns up to n nonadjacent ports that nobody has had.
func (g *grower) takePorts(n int) resource.Resources {
	ports := resource.Resource{Name: "ports", Kind: resource.KindRanges}
	for ; n > 0 && g.port < 65534; n-- {
		g.port += 2
		ports.Ranges = append(ports.Ranges, resource.Range{Begin: g.port, End: g.port})
	}
	return collection(ports)
}

// offerPorts returns n ports between those of takePorts. It starts over when it has used all.
func (g *grower) offerPorts(n int) resource.Resources {
	ports := resource.Resource{Name: "ports", Kind: resource.KindRanges}
	for range n {
		g.oddPort = (g.oddPort+2)%65536 | 1
		ports.Ranges = append(ports.Ranges, resource.Range{Begin: g.oddPort, End: g.oddPort})
	}
	return collection(ports)
}

// stretch returns up to n neighbors from a list.
func stretch[T any](random *rand.Rand, all []T, n int) []T {
	n = min(n, len(all))
	return all[random.IntN(len(all)-n+1):][:n]
}

// slivers returns a little of some of the free reservations.
func (g *grower) slivers() resource.Resources {
	parts := stretch(g.random, slices.Collect(g.agent().Free.Filter(func(r resource.Resource) bool {
		return r.Name == "mem" && r.ReservationRole() == g.base()
	}).All()), g.parts)
	for i := range parts {
		parts[i].Scalar = 1
	}
	return collection(parts...)
}

// task returns a task that is as large as the shape says, or as a call may have it.
func (g *grower) task(room int) *mesos.TaskInfo {
	t := command(g.name(), g.agentID, smallText)
	t.Resources = append(t.Resources, wire.ToMesos(sumOf(g.slivers(), g.takePorts(g.ranges)), refined)...)
	volumes := stretch(g.random, slices.Collect(g.agent().Free.PersistentVolumes().All()), min(g.parts, 64))
	if g.shared {
		t.Resources = append(t.Resources, slices.Repeat(wire.ToMesos(collection(volumes...), refined), min(g.copies, 640/max(1, len(volumes))))...)
	} else {
		t.Resources = append(t.Resources, wire.ToMesos(collection(volumes[:min(1, len(volumes))]...), refined)...)
	}
	for conversion.Parts(t.GetResources()) > room {
		t.Resources = t.Resources[:len(t.GetResources())*3/4]
	}
	return t
}

// launching returns an operation that launches n tasks.
func (g *grower) launching(role string, n int) *mesos.Offer_Operation {
	var tasks []*mesos.TaskInfo
	if g.executor == "group" {
		for range min(n, maxGroup) {
			tasks = append(tasks, g.task(conversion.MaxParts/min(n, maxGroup)))
		}
		return grouping(fmt.Sprint("e", slices.Index(g.subroles, role)), tasks...)
	}
	for range n {
		t := g.task(conversion.MaxParts)
		if id := fmt.Sprint("e", slices.Index(g.subroles, role)); g.executor != "none" {
			if g.executor == "own" {
				id = g.name()
			}
			t.Executor, t.Command = &mesos.ExecutorInfo{ExecutorId: &mesos.ExecutorID{Value: &id}, Command: t.GetCommand()}, nil
		}
		tasks = append(tasks, t)
	}
	return accepting(nil, tasks...).GetAccept().GetOperations()[0]
}

// launchTasks spreads tasks over the frameworks and roles, until the master refuses them or they've taken too much of the test's time.
func (g *grower) launchTasks() {
	each := min(maxGroup, max(1, g.tasks/len(g.frameworks)/g.roles))
	for spent, refused := 0, 0; g.m.tasks.len() < g.tasks && spent < patience && refused < 5; {
		framework, role := g.next()
		before, op := g.m.tasks.len(), g.launching(role, each)
		if g.acceptAll(framework, role, op); g.m.tasks.len() == before {
			refused++
		}
		spent += each * g.weight(framework)
	}
}

// patience limits the number of tasks times their weight. Otherwise, one seed could take minutes.
const patience = 40 << 20

// weight estimates how many bytes the master copies for each task or offer of a framework. Pass "" for all frameworks.
func (g *grower) weight(framework string) int {
	size := g.agent().Free.Size()
	for _, u := range g.agent().Uses {
		if size += 16; framework == "" || u.Framework == framework {
			size += u.Used.SharedOnce().Size() + u.Offered.SharedOnce().Size()
		}
	}
	return size
}

// scraps returns n proposals of what a small task might have left.
func (g *grower) scraps(n int) (batch []allocator.Allocation) {
	for range n {
		framework, role := g.next()
		batch = append(batch, g.proposal(framework, role, sumOf(sumOf(mustParse("mem:0.01"), g.slivers()), g.offerPorts(g.ranges))))
	}
	return batch
}

// holdOffers collects offers, and stops just before the master would rescind them.
func (g *grower) holdOffers() {
	g.doing = "hold offers"
	most := g.offers
	if g.overcommitted { // each offer that is taken back then goes through all that is used
		most = min(most, max(15, patience/32/g.weight("")))
	}
	for range most - g.m.offers.len() {
		batch := g.scraps(1)
		o := &Offer{Agent: g.agentID, Resources: batch[0].Resources.Allocate(batch[0].Role), principal: grownPrincipal}
		if g.m.sizeOffer(o); o.tooMany {
			break
		}
		g.step(Allocations{Generation: 1, Batch: batch})
	}
	if g.overcommitted && !g.agent().overcommitted {
		g.doing = "lose CPUs"
		g.reportTotal(g.agent().reported.Minus(mustParse("cpus:1000")))
	}
}

func (g *grower) reportTotal(total resource.Resources) {
	g.say(g.conn, &linkv1.ResourcesChanged{Resources: encodeAll(total)})
}
