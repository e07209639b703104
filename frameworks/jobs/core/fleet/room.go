package fleet

import (
	"hash/crc32"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Amounts holds the quantity of each resource in AmountNames.
type Amounts [len(AmountNames)]resource.Scalar

// AmountNames lists the resources that jobs can use, in the order that Amounts stores them.
var AmountNames = [...]string{"cpus", "mem", "disk", "gpus", "ports"}

// Mem, GPUs and Ports are indexes into Amounts and AmountNames.
const Mem, GPUs, Ports = 1, 3, 4

// Plus returns the sum.
func (a Amounts) Plus(b Amounts) Amounts {
	for n := range a {
		a[n] += b[n]
	}
	return a
}

// Times returns the amounts multiplied by factor.
func (a Amounts) Times(factor int) Amounts {
	for n := range a {
		a[n] *= resource.Scalar(factor)
	}
	return a
}

// Minus returns the difference, but no amount goes below 0.
func (a Amounts) Minus(b Amounts) Amounts {
	for n := range a {
		a[n] = max(0, a[n]-b[n])
	}
	return a
}

// Covers reports whether a has at least as much of every resource as b.
func (a Amounts) Covers(b Amounts) bool { return b.Minus(a) == Amounts{} }

// Unlimited returns amounts that are larger than any quota.
func Unlimited() (all Amounts) {
	for n := range all {
		all[n] = math.MaxInt64 / 2
	}
	return all
}

// LimitOf converts quota limits to Amounts. Resources that aren't in limits are unlimited.
func LimitOf(limits map[string]float64) Amounts {
	all := Unlimited()
	for n, name := range AmountNames {
		if limit, found := limits[name]; found {
			all[n], _ = resource.ParseScalar(max(0, limit)) // the master has validated the quota
		}
	}
	return all
}

// AmountsOf converts a map of resource names to Amounts. Resources that aren't in the map are 0.
func AmountsOf(named map[string]float64) (all Amounts) {
	for n, name := range AmountNames {
		all[n], _ = resource.ParseScalar(max(0, named[name])) // the master's amounts are valid
	}
	return all
}

// Room is a set of resources that the team can use.
type Room struct {
	Amounts Amounts
	Ports   portSet
	Taken   []int // the ports in use
	Volumes int   // the number of persistent volumes
	// Custom has the other scalar resources. Copies of a Room share the map, so it's replaced, never modified.
	Custom map[string]resource.Scalar
	// Shared lists the team's shared GPUs, in no order. Amounts doesn't include them. Like Custom, it's replaced, never modified.
	Shared []SharedGPU
}

// NewRoom converts resources to a Room.
func NewRoom(r resource.Resources) (room Room) {
	for n, name := range AmountNames {
		room.Amounts[n] = r.Amount(name)
	}
	for x := range r.Flatten().All() {
		if x.Name == "ports" {
			room.Ports = newPortSet(x.Ranges)
		} else if x.Kind == resource.KindScalar && !slices.Contains(AmountNames[:], x.Name) {
			room.addCustom([]customAmount{{x.Name, x.Scalar}}, 1)
		}
	}
	room.Volumes = r.PersistentVolumes().Len()
	room.Amounts[len(AmountNames)-1], _ = resource.Whole(room.Ports.count()) // can't fail: the number of ports is small
	return room
}

// Need is the resources that a task takes from a Room.
type Need struct {
	Amounts Amounts
	Ports   []job.Port
	// Withheld reports whether to avoid a port number, even if it's free. It doesn't apply to static ports, and it can be nil.
	Withheld func(number int, protocol string) bool
	// Part is the fraction of a GPU that the task needs, or 0. Amounts doesn't include it. Holder is empty until a GPU is chosen; see On.
	Part   resource.Scalar
	Holder string
	// Preemptible lets the task take its GPU fraction from a borrowed GPU.
	Preemptible bool

	custom    []customAmount // the custom resources, sorted by name
	revocable []string
}

// NeedOf returns what a valid task needs.
func NeedOf(t *job.Task) *Need {
	n, static, ports := &Need{Ports: t.Ports}, map[int]bool{}, 0
	for _, p := range t.Ports {
		if !p.Private && (p.Static == 0 || !static[p.Static]) { // TCP and UDP can share a number
			static[p.Static], ports = true, ports+1
		}
	}
	r := t.Request()
	n.custom, n.revocable, n.Part = customAmounts(r.Custom), t.Revocable, sizeOf(r.GPUFraction)
	for i, amount := range []float64{r.CPUs, r.Mem, r.Disk + t.PersistentSize(), float64(r.GPUs), float64(ports)} {
		n.Amounts[i], _ = resource.ParseScalar(amount) // can't fail: the task was validated
	}
	return n
}

// Beyond returns the part of the need that the reserved resources don't cover.
func (n *Need) Beyond(reserved *Room) *Need {
	rest := *n
	for i, amount := range reserved.Amounts {
		rest.Amounts[i] -= min(amount, rest.Amounts[i])
	}
	rest.custom = slices.Clone(n.custom)
	for i, c := range n.custom {
		rest.custom[i].amount -= min(c.amount, reserved.Custom[c.name])
	}
	return &rest
}

// Lacks describes the first resource that the room has too little of, such as "4 cpus". It returns "" if the task fits.
func (r *Room) Lacks(n *Need) string {
	if r.Amounts[GPUs] < WholeGPU && r.NeedsHolder(n) {
		return n.Part.String() + " of a GPU"
	}
	for i, amount := range r.Cost(n) {
		if r.Amounts[i] < amount {
			return n.describe(amount, AmountNames[i])
		}
	}
	for _, c := range n.custom {
		if r.Custom[c.name] < c.amount {
			return n.describe(c.amount, c.name)
		}
	}
	for _, p := range n.Ports {
		if p.Static != 0 && !r.HasFree(p.Static) {
			return "port " + strconv.Itoa(p.Static)
		}
	}
	return ""
}

// HasFree reports whether the given port is in the room and isn't in use.
func (r *Room) HasFree(port int) bool { return r.Ports.has(port) && !slices.Contains(r.Taken, port) }

func (r *Room) gives(n *Need, p job.Port, number int) bool {
	return r.HasFree(number) && (n.Withheld == nil || !n.Withheld(number, p.Protocol))
}

// Misses counts the task's ports whose preferred number isn't available.
func (r *Room) Misses(n *Need) (count int) {
	for _, p := range n.Ports {
		if p.Prefer != 0 && !r.gives(n, p, p.Prefer) {
			count++
		}
	}
	return count
}

// Take subtracts a task's need from the room, and returns the assigned ports. For a GPU fraction, also call TakePart. Take picks
// dynamic ports by hashing the instance's ID. That makes it unlikely to reuse a port that was just freed and may still get requests.
func (r *Room) Take(n *Need, id string) (ports []job.BoundPort) {
	for i, amount := range n.Amounts {
		r.Amounts[i] -= amount
	}
	r.addCustom(n.custom, -1)
	for _, p := range n.Ports {
		ports = append(ports, p.Bind())
		if p.Static != 0 {
			r.Taken = append(r.Taken, p.Static)
		}
	}
	for i, p := range n.Ports {
		if p.Prefer != 0 && r.gives(n, p, p.Prefer) {
			ports[i].Number, r.Taken = p.Prefer, append(r.Taken, p.Prefer)
		}
	}
	// If a preferred port is taken, its substitute is picked by a hash of the job's name, so that users get a predictable number.
	ofInstance, ofJob := uint64(crc32.ChecksumIEEE([]byte(id))), uint64(crc32.ChecksumIEEE([]byte(job.NameOfInstance(id))))
	for i, p := range n.Ports {
		switch {
		case ports[i].Number != 0:
		case p.Prefer != 0:
			ports[i].Number = r.takePort(n, p, &ofJob)
		default:
			ports[i].Number = r.takePort(n, p, &ofInstance)
		}
	}
	return ports
}

// takePort takes the first free port at or after *position, and updates *position. It takes a withheld port only as a last resort.
func (r *Room) takePort(n *Need, p job.Port, position *uint64) int {
	among := r.Ports.forUnnumbered(r.Taken)
	for left := among.count(); left > 0 && !r.gives(n, p, among.at(*position)); left-- {
		*position++
	}
	for slices.Contains(r.Taken, among.at(*position)) {
		*position++
	}
	port := among.at(*position)
	r.Taken = append(r.Taken, port)
	return port
}

// PutBack returns an instance's resources and ports to the room.
func (r *Room) PutBack(i *job.Instance, n *Need) {
	ports := r.Ports.ranges()
	for _, p := range i.PortNumbers() {
		ports = append(ports, resource.Range{Begin: uint64(p), End: uint64(p)})
	}
	ports, err := resource.NewRanges(ports...)
	if err != nil {
		return // one of these ports is already free, so the room was computed before the instance launched
	}
	r.Ports = newPortSet(ports)
	for at, amount := range n.Amounts {
		r.Amounts[at] += amount
	}
	r.addCustom(n.custom, 1)
	r.putBackPart(i.GPU)
}

// Pool is a part of an agent's resources. Pools can overlap. The zero Pool is what the team's role can use, which is Agent.Total.
type Pool struct {
	// Role is the role that the resources are offered to.
	Role string
	// Reserved limits the pool to the resources that are reserved for Role. Unreserved limits it to unreserved resources.
	Reserved, Unreserved bool
	// Reservation is the ID of a reservation that has persistent volumes. No other pool includes its resources. The ID
	// is only a label that another team could copy, so the reservation must also belong to Role.
	Reservation string
	// Revocable is a space-separated list of resource names. For the listed names, the pool has only revocable resources.
	// For all other names, it has only non-revocable resources.
	Revocable string
}

// Stock is the total and the free resources of a Pool.
type Stock struct{ Total, Free Room }

// ReservationOf returns the pool for the reservation that holds an instance's persistent volumes. h says where those volumes are.
func ReservationOf(h job.Home) Pool { return Pool{Role: h.Role, Reservation: h.Reservation} }

// PoolsOf returns the pools of a job. Each instance takes its resources from one of them.
func PoolsOf(s *job.Spec) (pools []Pool) {
	if s.Task.Resident() {
		return []Pool{{Role: s.ReserveIn, Unreserved: true}}
	}
	only, revocable := s.OnlyRoles() != nil, strings.Join(s.Task.Revocable, " ")
	if !only {
		pools = []Pool{{Revocable: revocable}}
	}
	for _, role := range s.Roles {
		if role != resource.DefaultRole {
			pools = append(pools, Pool{Role: role, Reserved: only, Revocable: revocable})
		}
	}
	return pools
}

// OtherPools returns the distinct pools that the specs use, except for the zero Pool.
func OtherPools(specs []*job.Spec) (pools []Pool) {
	seen := map[Pool]bool{{}: true}
	for _, s := range specs {
		if len(s.Roles)+len(s.Task.Revocable) == 0 && !s.Task.Resident() {
			continue
		}
		for _, p := range PoolsOf(s) {
			if !seen[p] {
				pools, seen[p] = append(pools, p), true
			}
		}
	}
	return pools
}
