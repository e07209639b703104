package marathon

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

// bridgeNetwork is the network that apps join in bridge mode, or in container mode if they don't name a network.
const bridgeNetwork = "bridge"

func (d *definition) completeNetworks() {
	if len(d.Networks) == 0 {
		d.Networks = []network{{Mode: hostMode, implied: true}}
	}
	for n, each := range d.Networks {
		d.Networks[n].Mode = strings.ToLower(cmp.Or(each.Mode, containerMode))
	}
	c := &d.Container
	if d.Networks[0].Mode != hostMode {
		d.PortDefinitions, c.PortMappings = nil, append([]portMapping{}, c.PortMappings...) // a nil PortMappings would get the default port again
	} else if d.PortDefinitions == nil {
		d.PortDefinitions = []portDefinition{{port: port{Name: "default"}}}
	}
	for n, p := range d.PortDefinitions {
		d.PortDefinitions[n].Protocol = strings.ToLower(cmp.Or(p.Protocol, "tcp"))
	}
	bridged := slices.ContainsFunc(d.Networks, func(n network) bool { return n.Mode == bridgeMode })
	for n, p := range c.PortMappings {
		if c.PortMappings[n].Protocol = strings.ToLower(cmp.Or(p.Protocol, "tcp")); bridged && p.HostPort == nil {
			c.PortMappings[n].HostPort = new(0)
		}
	}
}

// applyDefaultNetwork puts the apps and pods in ch on the "cluster" network, if that's the team's default. It skips any that
// specify a network or already run outside "cluster". The network mode doesn't change, so ports keep their meaning.
func (c *call) applyDefaultNetwork(ch *change) {
	if c.team.Site().TeamDefault != clusternet.Name {
		return
	}
	for id, d := range ch.apps {
		networks := d.Networks
		if d.pod != nil {
			networks = d.pod.Networks
		}
		if j := c.app(id); j != nil && !j.Spec().Task.OnCluster() || len(networks) != 1 {
			continue
		}
		if n := &networks[0]; n.Name == "" && (n.implied || n.Mode != hostMode) {
			n.Name = clusternet.Name
		}
	}
}

// target identifies one of an app's ports. A host port is identified by the name of its task port, and any other port by its number.
type target struct {
	name   string
	number int
}

func (t *translation) addNetworks() {
	for index, n := range t.Networks {
		switch field := fmt.Sprint("networks/", index); {
		case n.Name == clusternet.Name && len(t.Networks) == 1 && (n.Mode == hostMode || n.Mode == bridgeMode): // see applyDefaultNetwork
		case n.Mode == hostMode:
			t.require(len(t.Networks) == 1, "networks", "the mode host doesn't go with other networks")
			continue
		case n.Mode == bridgeMode:
			n.Name = bridgeNetwork
		case t.require(n.Mode == containerMode, "networks/mode", "must be host, container or container/bridge") && n.Name == "":
			n.Name = bridgeNetwork
			t.warn(field+"/name", "the network has no name, so the app joins %q", n.Name)
		}
		if t.task.Networks = append(t.task.Networks, n.Name); len(n.Labels) > 0 {
			if t.task.NetworkLabels == nil {
				t.task.NetworkLabels = map[string]map[string]string{}
			}
			t.task.NetworkLabels[n.Name] = n.Labels
		}
	}
	for _, p := range t.PortDefinitions {
		if t.RequirePorts {
			t.addPort(p.port, p.Port, job.Port{Static: p.Port})
		} else {
			t.addPort(p.port, p.Port, job.Port{})
		}
	}
	t.addMappings()
}

func (t *translation) addMappings() {
	forwardedTo := ""
	for n, p := range t.Container.PortMappings {
		if p.HostPort == nil {
			t.addInnerPort(p)
			continue
		}
		t.addPort(p.port, p.ContainerPort, job.Port{Static: *p.HostPort, To: p.ContainerPort})
		for _, name := range p.NetworkNames { // a job's ports are forwarded to its first network, so move this network to the front
			at, field := slices.Index(t.task.Networks, name), fmt.Sprintf("container/portMappings/%d/networkNames", n)
			if t.require(at >= 0 && cmp.Or(forwardedTo, name) == name, field, "all host ports must go to the same one of the app's networks") {
				forwardedTo, t.task.Networks[0], t.task.Networks[at] = name, name, t.task.Networks[0]
			}
		}
	}
}

func variable(port string) string {
	return "PORT_" + strings.ToUpper(strings.ReplaceAll(port, "-", "_"))
}

// addPort adds a host port to the task. If the app declared the port as 8080, for example, the variable PORT_8080 gets the real number.
func (t *translation) addPort(p port, declared int, numbers job.Port) {
	index := strconv.Itoa(len(t.targets))
	numbers.Name, numbers.Protocol = cmp.Or(p.Name, "port"+index), strings.Replace(p.Protocol, "udp,tcp", "tcp,udp", 1)
	source := "PORT" + index
	if len(t.targets) != len(t.task.Ports) { // the scheduler numbers only host ports, so its PORTn differs from Marathon's here
		source = variable(numbers.Name)
		t.task.EnvAliases["PORT"+index] = source
	}
	t.task.Ports, t.targets = append(t.task.Ports, numbers), append(t.targets, target{name: numbers.Name})
	if declared != 0 {
		t.task.EnvAliases[fmt.Sprint("PORT_", declared)] = source
	}
}

// firstInnerPort is the first number assigned to ports that have neither a host port nor a container port.
const firstInnerPort = 20000

// addInnerPort adds a port that is only reachable at the container's address.
func (t *translation) addInnerPort(p portMapping) {
	number, index := p.ContainerPort, len(t.targets)
	t.require(number >= 0 && number <= 65535, fmt.Sprintf("container/portMappings/%d/containerPort", index), "must be between 0 and 65535")
	for free := firstInnerPort + index; number == 0; free += len(t.Container.PortMappings) {
		if !slices.ContainsFunc(t.Container.PortMappings, func(other portMapping) bool { return other.ContainerPort == free }) {
			number = free
		}
	}
	t.targets = append(t.targets, target{p.Name, number})
	text := strconv.Itoa(number)
	names := []string{fmt.Sprint("PORT", index), variable(text), variable(cmp.Or(p.Name, text))}
	if index == 0 && !slices.ContainsFunc(t.Container.PortMappings, func(other portMapping) bool { return other.HostPort != nil }) {
		names = append(names, "PORT")
	}
	for _, name := range names {
		if _, set := t.Env[name]; !set {
			t.task.Env[name] = text
		}
	}
}
