package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
	"google.golang.org/protobuf/proto"
)

// machine is a computer with a disk, a kernel that runs containers, and at most one agent process.
type machine struct {
	w       *world
	name    string
	address string
	total   resource.Resources
	info    *mesos.AgentInfo

	instance string // id of the work directory
	boots    int
	skew     time.Duration // offset of the wall clock
	disk     *disk
	// containers are those that are running or not cleaned up yet, in the order in which they were launched.
	containers []*container
	nextPid    int
	process    *process
	links      []*link
	// stalledUp and stalledDown hold up messages to the masters and from them.
	stalledUp, stalledDown bool
	// slowSync is how much longer a synced write takes at the moment.
	slowSync time.Duration
	// works is the part of total that the agent is configured with, and that hasn't failed.
	works resource.Resources
	// misconfigured gives the agent a fault domain. The masters have none, so they refuse the agent.
	misconfigured bool
	// epoch is the latest epoch that an agent on this machine has acted in.
	epoch uint64
}

// sizes are the machines' resources. Some have resources reserved for a role.
var sizes = []string{
	"cpus:2;mem:1024;disk:100;ports:[31000-31003]",
	"cpus:4;mem:4096;disk:1000;ports:[31000-31009]",
	"cpus:3;mem:2048;disk:100;cpus(a):1;mem(a):256",
	"cpus:1;mem:512",
}

func newMachine(w *world, i int) *machine {
	m := &machine{w: w, name: fmt.Sprintf("h%d", i), address: fmt.Sprintf("10.0.0.%d:5051", i+1), nextPid: 100}
	size := sizes[w.rng.IntN(len(sizes))]
	if w.plan.saturated {
		size = saturatedMachine
	}
	if w.lending != nil {
		size = lendingMachine
	}
	total, err := resource.Parse(size, resource.DefaultRole)
	if err != nil {
		panic("sim: resources of a machine: " + err.Error())
	}
	m.total, m.works = total, total
	m.info = &mesos.AgentInfo{
		Hostname: proto.String(m.name), Port: proto.Int32(5051),
	}
	m.fresh()
	if m.misconfigured = w.chance(0.05); m.misconfigured {
		w.after(w.between(500*time.Millisecond, 6*time.Second), m.correct)
	}
	return m
}

// correct fixes the agent's configuration and restarts the agent.
func (m *machine) correct() {
	m.misconfigured = false
	if m.process != nil {
		m.process.kill()
	}
}

// reconfigure restarts the agent with another attribute, and with all of the machine's resources or only some.
func (m *machine) reconfigure() {
	m.info = proto.CloneOf(m.info)
	m.info.Attributes = wire.AttributesToMesos([]resource.Attribute{{Name: "pool", Kind: resource.AttributeText, Text: m.w.id("pool")}})
	m.works = m.total
	if m.w.chance(0.5) {
		m.works = m.total.Minus(cpusAndMemory(m.total.Amount("cpus") / 2))
	}
	if m.process != nil {
		m.process.kill()
	}
}

// fresh gives the machine an empty disk, and with it a new work directory.
func (m *machine) fresh() {
	m.instance = m.w.id("instance")
	m.disk = newDisk(m.w)
	m.epoch = 0
}

func (m *machine) boot() string { return fmt.Sprintf("%s-boot%d", m.name, m.boots) }

// start starts an agent if none is running.
func (m *machine) start() {
	if m.process == nil {
		m.process = startProcess(m)
	}
}

// startSoon starts an agent after a pause, like a supervisor.
func (m *machine) startSoon() {
	m.w.after(m.w.between(10*time.Millisecond, 2*time.Second), m.start)
}

// reboot restarts the machine. It loses its processes and all unsynced writes.
func (m *machine) reboot() {
	m.boots++
	if m.process != nil {
		m.process.lose(m.w.between(time.Second, 20*time.Second))
	}
	for _, c := range m.containers {
		c.vanish()
	}
	m.containers = nil
	m.w.ledger.rebooted(m)
	m.disk.crash()
	m.epoch = 0 // the record of the latest one may be lost
}

// renumber gives the machine's next agent an address in another subnet.
func (m *machine) renumber() {
	m.address = fmt.Sprintf("10.0.%d%s", m.w.rng.IntN(250), m.address[strings.LastIndex(m.address, "."):])
}

// reimage gives the machine a new disk.
func (m *machine) reimage() {
	m.w.ledger.lostOperations(m.disk.agentID)
	m.reboot()
	m.fresh()
}

// setLacking changes whether the disk has room for new tasks, and tells the agent.
func (m *machine) setLacking(lacking string) {
	m.disk.lacking = lacking
	if m.process != nil {
		m.process.post(m.refusal())
	}
}

// refusal returns the event that tells the agent whether the disk has room.
func (m *machine) refusal() agent.RefusalChanged {
	if m.disk.lacking == "" {
		return agent.RefusalChanged{}
	}
	return agent.RefusalChanged{Refusal: agent.Refusal{Cause: agent.DiskFull, Reason: m.disk.lacking}}
}

// setWorking changes which of the machine's resources work, and tells the agent.
func (m *machine) setWorking(works resource.Resources) {
	m.works = works
	if m.process != nil {
		m.process.post(agent.ResourcesChanged{Total: works})
	}
}

// heal lets messages to and from the machine through again.
func (m *machine) heal() {
	m.stalledUp, m.stalledDown = false, false
	for _, k := range m.links {
		for i := range k.up {
			k.up[i].resume()
			k.down[i].resume()
		}
	}
}

// container returns the container with that id, or nil.
func (m *machine) container(id string) *container {
	for _, c := range m.containers {
		if c.id == id {
			return c
		}
	}
	return nil
}

// agentConfig returns the configuration for an agent on this machine.
func (m *machine) agentConfig() agent.Config {
	cfg := m.w.plan.agent
	cfg.Info, cfg.Resources = m.info, m.works
	if m.misconfigured {
		cfg.Info = proto.CloneOf(m.info)
		cfg.Info.Domain = &mesos.DomainInfo{FaultDomain: &mesos.DomainInfo_FaultDomain{
			Region: &mesos.DomainInfo_FaultDomain_RegionInfo{Name: proto.String("r")},
			Zone:   &mesos.DomainInfo_FaultDomain_ZoneInfo{Name: proto.String("z")},
		}}
	}
	cfg.Capabilities = []mesos.AgentInfo_Capability_Type{
		mesos.AgentInfo_Capability_MULTI_ROLE, mesos.AgentInfo_Capability_HIERARCHICAL_ROLE, mesos.AgentInfo_Capability_AGENT_DRAINING,
		mesos.AgentInfo_Capability_RESERVATION_REFINEMENT, mesos.AgentInfo_Capability_AGENT_OPERATION_FEEDBACK,
		mesos.AgentInfo_Capability_RESIZE_VOLUME,
	}
	cfg.Instance, cfg.Boot, cfg.Address = m.instance, m.boot(), m.address
	cfg.Random = m.w.source()
	return cfg
}
