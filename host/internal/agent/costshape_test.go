package agent

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// The master's limits for one principal on one agent. The agent enforces its own.
const (
	masterReserved     = 48 << 10  // bytes of reservations and volumes
	masterInUse        = 384 << 10 // bytes of what tasks use
	masterPending      = 400       // operations
	masterPendingBytes = 256 << 10
	masterGroup        = 40 // tasks
	masterExecutors    = 1000
	masterTaskParts    = 10_000
	masterSharedParts  = 1200 // of the executor of a group
)

// Tasks get every second port, so that their ranges can't be merged. Operations use the ports after those.
const firstPort, portsForTasks = 2000, 16_000

type executorKind string

const (
	commandTasks    executorKind = "command"
	customExecutor  executorKind = "custom"
	defaultExecutor executorKind = "default"
)

// shape says in which ways a tenant grows. It stops early when it reaches a limit.
type shape struct {
	kind                         executorKind
	tasks, perExecutor, perGroup int
	roles, frameworks            int

	reservations, volumes int // on the agent
	labels, refinements   int // of each of those

	taskReservations, taskVolumes, taskPorts int
	copies                                   int // how often a task lists each of its shared volumes
	executorReservations                     int
	mappedPorts                              int // of each executor; its first tasks have them

	authorize bool
	slow      answers // held back while the tenant grows
}

// withDefaults sets the numbers that can't be 0 to 1.
func (s shape) withDefaults() shape {
	for _, n := range []*int{&s.perExecutor, &s.perGroup, &s.roles, &s.frameworks, &s.labels, &s.copies} {
		*n = max(*n, 1)
	}
	return s
}

func pick[T any](random *rand.Rand, from ...T) T { return from[random.IntN(len(from))] }

// randomShape keeps most numbers small. If all were large, the tenant would run out of memory after a few tasks.
func randomShape(r *rand.Rand) shape {
	return shape{
		kind:  pick(r, commandTasks, customExecutor, customExecutor, defaultExecutor),
		tasks: pick(r, 100, 990, 990, 990, 990, 3000, 10_000), perExecutor: pick(r, 1, 40, 990, 990, 990), perGroup: pick(r, 1, masterGroup),
		roles: pick(r, 1, 1, 30, 1000), frameworks: pick(r, 1, 1, 1, 30),
		reservations: pick(r, 0, 30, 500, 500), volumes: pick(r, 0, 0, 64, 250), labels: pick(r, 1, 1, 1, 16, 16, 50), refinements: pick(r, 0, 0, 0, 0, 14),
		taskReservations: pick(r, 1, 1, 4, 16, 500), taskVolumes: pick(r, 1, 1, 8, 64), taskPorts: pick(r, 0, 1, 16, 16, 2000), copies: pick(r, 1, 1, 1, 15),
		executorReservations: pick(r, 0, 0, 0, 0, 500), mappedPorts: pick(r, 0, 0, 0, 1, 1, 900),
		authorize: r.IntN(2) == 0, slow: pick(r, 0, 0, subscriptions, starts, resizes, decisions, acknowledgements|reports),
	}
}

// grouped reports whether the tenant uses LAUNCH_GROUP.
func (s shape) grouped() bool {
	return s.kind == defaultExecutor || s.kind == customExecutor && s.perGroup > 1
}

// role returns the role of the tenant's reservations.
func (s shape) role() string { return "t" + strings.Repeat("/r", s.refinements) }

// reservation returns the n-th stack of reservations. They differ in only one label, and the labels are in random order: that's the
// slowest to compare.
func (x *tenant) reservation(n int) []resource.Reservation {
	var stack []resource.Reservation
	for i := range x.refinements + 1 {
		stack = append(stack, resource.Reservation{Type: resource.Dynamic, Role: x.role()[:1+2*i]})
	}
	labels := []resource.Label{{Key: fmt.Sprint("z", n)}}
	for i := range x.labels - 1 {
		labels = append(labels, resource.Label{Key: fmt.Sprint(i)})
	}
	x.random.Shuffle(len(labels), func(i, j int) { labels[i], labels[j] = labels[j], labels[i] })
	stack[x.refinements].Labels = labels
	return stack
}

func (x *tenant) reservedCPUs(n int) resource.Resource {
	return resource.Resource{Name: "cpus", Scalar: 10_000, Reservations: x.reservation(n)}
}

func (x *tenant) volume(n int) resource.Resource {
	id := fmt.Sprint(n)
	return resource.Resource{Name: "disk", Scalar: 1000, Shared: true, Reservations: x.reservation(n), Disk: &resource.Disk{
		Persistence: &resource.Persistence{ID: id}, Volume: &resource.Volume{ContainerPath: id},
	}}
}

func ports(first, n int) resource.Resource {
	r := resource.Resource{Name: "ports", Kind: resource.KindRanges}
	for i := range uint64(n) {
		port := firstPort + 2*(uint64(first)+i)
		r.Ranges = append(r.Ranges, resource.Range{Begin: port, End: port})
	}
	return r
}

func (x *tenant) encodeResources(role string, all ...resource.Resource) []*mesos.Resource {
	r, err := resource.New(all...)
	if err != nil {
		x.t.Fatalf("%v", err)
	}
	return wire.ToMesos(r.Allocate(role), wire.Format{RefinedReservations: true, AllocationInfo: true})
}

// usage counts what the master counts of a tenant's launches.
type usage struct {
	seen        map[[3]int]bool // framework, role, and the index of a reservation or volume
	bytes       int
	ports, next int
}

// take returns up to n of the reservations or volumes, for as long as the master allows.
func (x *tenant) take(e *tenantExecutor, from []resource.Resource, offset, first, n int) (taken []resource.Resource) {
	for i := range min(n, len(from)) {
		i = (first + i) % len(from)
		if key := [3]int{e.framework, e.role, offset + i}; !x.seen[key] {
			size := from[i].Size() + len(x.role()) + len("/1000")
			if x.bytes+size > masterInUse {
				break
			}
			x.seen[key], x.bytes = true, x.bytes+size
		}
		r := from[i]
		if r.Reservations = x.reservation(i); !r.Shared { // the labels are in another order each time
			r.Scalar = 1
		}
		taken = append(taken, r)
	}
	return taken
}

// tenantExecutor is an executor that the tenant is filling. A command task counts as one.
type tenantExecutor struct {
	number, framework, role int
	tasks                   int
	info                    *mesos.ExecutorInfo
	mapped                  resource.Ranges // those that no task has yet
}

func (x *tenant) roleOf(e *tenantExecutor) string { return fmt.Sprint(x.role(), "/", e.role) }

// takePorts returns up to n ports that no task has.
func (x *tenant) takePorts(n int) resource.Ranges {
	const rangeSize = 24
	n = max(0, min(n, portsForTasks-x.ports, (masterInUse-x.bytes)/rangeSize))
	x.ports, x.bytes = x.ports+n, x.bytes+n*rangeSize
	return ports(portsForTasks-x.ports, n).Ranges // from the top, so that a search finds the early ones last
}

func (x *tenant) newExecutor(number int) *tenantExecutor {
	e := &tenantExecutor{number: number, framework: number % x.frameworks, role: number % x.roles}
	if x.kind == commandTasks {
		return e
	}
	own := x.take(e, x.cpus, 0, 0, x.executorReservations)
	parts := masterTaskParts / 4 // for its resources, and as many for its ports
	if x.grouped() {
		parts = masterSharedParts * 2 / 5
	}
	e.info = &mesos.ExecutorInfo{ExecutorId: &mesos.ExecutorID{Value: new(x.newID())}, Resources: x.atMost(parts, e, own, resource.Resource{Name: "mem", Scalar: 32_000})}
	if x.kind == customExecutor {
		e.info.Command = &mesos.CommandInfo{Value: new("executor")}
	} else {
		e.info.Type = mesos.ExecutorInfo_DEFAULT.Enum()
	}
	if e.mapped = x.takePorts(min(x.mappedPorts, parts)); len(e.mapped) > 0 {
		network := &mesos.NetworkInfo{Name: new("n")}
		for _, p := range e.mapped {
			network.PortMappings = append(network.PortMappings, &mesos.NetworkInfo_PortMapping{HostPort: new(uint32(p.Begin)), ContainerPort: new(uint32(80))})
		}
		e.info.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{network}}
	}
	return e
}

// needs returns the resources of an executor's next task.
func (x *tenant) needs(e *tenantExecutor) []*mesos.Resource {
	x.next++
	all := x.take(e, x.cpus, 0, x.next*x.taskReservations, x.taskReservations)
	volumes, first := x.disks, x.next*x.taskVolumes
	if x.kind == customExecutor {
		volumes = volumes[:min(len(volumes), 64)] // the most for one container
	}
	all = append(all, slices.Repeat(x.take(e, volumes, len(x.cpus), first, x.taskVolumes), x.copies)...)
	own := resource.Resource{Name: "ports", Kind: resource.KindRanges, Ranges: append(x.takePorts(x.taskPorts), e.mapped...)}
	e.mapped = nil
	return x.atMost(masterTaskParts/2, e, all, own, resource.Resource{Name: "mem", Scalar: 1000})
}

// atMost encodes resources. It leaves out some of the optional ones if they have too many parts.
func (x *tenant) atMost(parts int, e *tenantExecutor, optional []resource.Resource, needed ...resource.Resource) []*mesos.Resource {
	for ; ; optional = optional[:len(optional)*2/3] {
		list := &mesos.Offer_Operation_Reserve{Resources: x.encodeResources(x.roleOf(e), slices.Concat(optional, needed)...)}
		if len(optional) == 0 || conversion.Parts(list.Resources) <= conversion.MaxParts && protofield.Limit(parts, encode(list), list.ProtoReflect().Descriptor()) == nil {
			return list.Resources
		}
	}
}

// nextLaunch returns a launch of one task or a group in an executor.
func (x *tenant) nextLaunch(e *tenantExecutor) *linkv1.ToAgent {
	var runs []*linkv1.RunTask
	parts := 0
	for len(runs) < x.perGroup && e.tasks < x.perExecutor {
		needs := x.needs(e)
		m := runMessage(fmt.Sprint("f", e.framework), x.newID(), with(func(ti *mesos.TaskInfo) {
			ti.Resources, ti.Executor, ti.Limits = needs, e.info, map[string]*mesos.Value_Scalar{"mem": {Value: new(2.0)}}
			if x.kind == customExecutor {
				ti.Command = nil
			}
		}))
		m.GetRunTask().LaunchExecutor = e.tasks == 0 && e.info != nil
		runs = append(runs, m.GetRunTask())
		if e.tasks++; !x.grouped() {
			return m
		}
		if parts += conversion.Parts(needs); parts+conversion.Parts(needs) > conversion.MaxParts { // the next one would be too much
			break
		}
	}
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_RunGroup{RunGroup: &linkv1.RunGroup{Tasks: runs}}}
}
