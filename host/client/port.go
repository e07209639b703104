package client

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Port is an agent port that is assigned to a task. If the task has networks, the port is forwarded to the first of them.
type Port struct {
	// Agent is the port number on the agent. 0 means any free port.
	Agent uint16
	// Container is the port number in the task's own network. 0 means the same as Agent.
	Container uint16
	// Protocol is tcp or udp. Empty means tcp.
	Protocol string
}

// usablePorts returns the offered port resources that the offer's role may use.
func usablePorts(o *framework.Offer) (all []*mesos.Resource) {
	for _, r := range o.GetResources() {
		owner := cmp.Or(r.GetRole(), resource.DefaultRole) //nolint:staticcheck // Role is still set if RESERVATION_REFINEMENT is off
		if n := len(r.GetReservations()); n > 0 {
			owner = r.GetReservations()[n-1].GetRole()
		}
		if r.GetName() == "ports" && r.Revocable == nil && (owner == resource.DefaultRole || resource.IsSubrole(o.GetAllocationInfo().GetRole(), owner)) {
			all = append(all, r)
		}
	}
	return all
}

// unnumberedPorts lists, in order of preference, the ranges to pick from when any port will do. Commonly requested ports come last.
var unnumberedPorts = []func(uint16) bool{
	func(n uint16) bool { return n >= 31000 && n <= 32000 },
	func(n uint16) bool { return n >= 1024 },
	func(uint16) bool { return true },
}

// bindPorts picks port numbers from an offer, and returns their resources. ok is false if the offer lacks a wanted port.
func bindPorts(o *framework.Offer, want []Port) (bound []Port, used []*mesos.Resource, ok bool) {
	offered, taken := usablePorts(o), map[uint16]bool{}
	take := func(suits func(uint16) bool) uint16 {
		for _, r := range offered {
			for _, span := range r.GetRanges().GetRange() {
				for n := max(span.GetBegin(), 1); n <= min(span.GetEnd(), 65535); n++ {
					if port := uint16(n); !taken[port] && suits(port) { //nolint:gosec // checked above
						part := proto.CloneOf(r)
						part.Ranges.Range = []*mesos.Value_Range{{Begin: new(n), End: new(n)}}
						used, taken[port] = append(used, part), true
						return port
					}
				}
			}
		}
		return 0
	}
	for _, p := range want { // take the fixed ports first; a number may appear twice, for TCP and for UDP
		if p.Agent != 0 && !taken[p.Agent] && take(func(n uint16) bool { return n == p.Agent }) == 0 {
			return nil, nil, false
		}
	}
	for _, p := range want {
		for _, suits := range unnumberedPorts {
			if p.Agent == 0 {
				p.Agent = take(suits)
			}
		}
		if p.Agent == 0 {
			return nil, nil, false
		}
		bound = append(bound, Port{Agent: p.Agent, Container: cmp.Or(p.Container, p.Agent), Protocol: cmp.Or(p.Protocol, "tcp")})
	}
	return bound, used, true
}

// withPorts returns a copy of task with port mappings and the PORT variables. It doesn't overwrite variables that the task sets.
func withPorts(task *mesos.TaskInfo, ports []Port) *mesos.TaskInfo {
	task = proto.CloneOf(task)
	if len(ports) == 0 {
		return task
	}
	own := task.GetCommand().GetEnvironment().GetVariables()
	set := func(name, value string) {
		if !slices.ContainsFunc(own, func(v *mesos.Environment_Variable) bool { return v.GetName() == name }) {
			own = append(own, &mesos.Environment_Variable{Name: &name, Value: &value})
		}
	}
	var numbers []string
	for i, p := range ports {
		numbers = append(numbers, strconv.Itoa(int(p.Agent)))
		set("PORT"+strconv.Itoa(i), numbers[i])
		if networks := task.GetContainer().GetNetworkInfos(); len(networks) > 0 {
			networks[0].PortMappings = append(networks[0].PortMappings, &mesos.NetworkInfo_PortMapping{
				HostPort: new(uint32(p.Agent)), ContainerPort: new(uint32(p.Container)), Protocol: &p.Protocol,
			})
		}
	}
	set("PORT", numbers[0])
	set("PORTS", strings.Join(numbers, ","))
	if task.Command != nil {
		task.Command.Environment = &mesos.Environment{Variables: own}
	}
	return task
}

// missingPorts returns the message for when no agent offers a task's ports. It lists the ports that the given machine does offer.
func missingPorts(m machine, role string) string {
	var spans []string
	for _, r := range usablePorts(m.offer(role)) {
		for _, span := range r.GetRanges().GetRange() {
			spans = append(spans, fmt.Sprintf("%d-%d", span.GetBegin(), span.GetEnd()))
		}
	}
	return fmt.Sprintf("no suitable agent offers these ports to role %s; %s offers %s", role, m.hostname, cmp.Or(strings.Join(spans, ","), "none"))
}
