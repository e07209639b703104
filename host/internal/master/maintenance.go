package master

import (
	"fmt"
	"iter"
	"log/slog"
	"net/netip"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// MaxMachines limits the maintenance schedule.
const MaxMachines = 50_000

// machinesPerCommit keeps the commits of the schedule short, because a SUBSCRIBE has to wait for all commits before its own.
const machinesPerCommit = 500

// scheduleTurn is the name under which changes of the schedule take turns, like those of an agent. No agent can have it.
const scheduleTurn = "/schedule"

// MaintenanceAction is what an operator wants to do with machines.
type MaintenanceAction uint8

// The actions.
const (
	// ReplaceSchedule makes them the only machines in the schedule.
	ReplaceSchedule MaintenanceAction = iota
	// AddToSchedule adds them to the schedule, or moves them to another window.
	AddToSchedule
	// CancelMaintenance removes machines that aren't down from the schedule.
	CancelMaintenance
	// StartMaintenance takes scheduled machines down: their agents end, and can't register.
	StartMaintenance
	// StopMaintenance removes machines that are down from the schedule.
	StopMaintenance
)

// ChangeMaintenance is an operator's request about the maintenance schedule. It changes all machines or none.
type ChangeMaintenance struct {
	Action MaintenanceAction
	// Machines are valid and have different keys. Only ReplaceSchedule and AddToSchedule need their windows.
	Machines []registry.Machine
	Reply    ReplyID
}

func (ChangeMaintenance) subject(*Master) subject { return agentSubject(scheduleTurn) }
func (ev ChangeMaintenance) handle(m *Master) {
	m.inTurn(scheduleTurn, func() {
		c, named := &scheduleChange{}, map[string]bool{}
		loop.Each(m.budget, ev.Machines, func(x registry.Machine) {
			named[x.Key()] = true
			c.add(ev.Action, x, m.machines.get(x.Key()))
		})
		if ev.Action == ReplaceSchedule {
			m.machines.each("", func(old *registry.Machine) {
				if !named[old.Key()] {
					c.add(CancelMaintenance, *old, old)
				}
			})
		}
		m.budget.Then(func() { m.changeSchedule(c, ev.Reply) })
	})
}

// scheduleChange collects what a request changes, or why it's refused.
type scheduleChange struct {
	registry.ChangeSchedule
	added   int
	refusal string
}

// add applies an action to a machine. old is its entry in the schedule, or nil.
func (c *scheduleChange) add(action MaintenanceAction, x registry.Machine, old *registry.Machine) {
	schedules := action == ReplaceSchedule || action == AddToSchedule
	switch {
	case c.refusal != "":
	case schedules && old == nil:
		c.Put, c.added = append(c.Put, x), c.added+1
	case schedules:
		if x.Down = old.Down; x != *old {
			c.Put = append(c.Put, x)
		}
	case old == nil:
		c.refusal = MachineName(&x) + " is not part of a maintenance schedule"
	case action == StartMaintenance && old.Down:
		c.refusal = MachineName(old) + " is already down"
	case action == StartMaintenance:
		x = *old
		x.Down = true
		c.Put = append(c.Put, x)
	case action == StopMaintenance && !old.Down:
		c.refusal = MachineName(old) + " is not down"
	case action == CancelMaintenance && old.Down:
		c.refusal = MachineName(old) + " is deactivated and cannot be removed from the schedule"
	default:
		c.Drop = append(c.Drop, old.Key())
	}
}

func (m *Master) changeSchedule(c *scheduleChange, reply ReplyID) {
	if m.machines.len()+c.added-len(c.Drop) > MaxMachines {
		c.refusal = fmt.Sprintf("The schedule can have at most %d machines", MaxMachines)
	}
	switch {
	case c.refusal != "":
		m.reply(reply, ReplyInvalid, c.refusal)
	case len(c.Put)+len(c.Drop) == 0:
		m.reply(reply, ReplyOK, "")
	default:
		m.commitSchedule(c.Pages(machinesPerCommit), func() {
			m.info("maintenance schedule changed", slog.Int("changed", len(c.Put)), slog.Int("removed", len(c.Drop)))
			loop.Each(m.budget, c.Put, func(x registry.Machine) { m.machines.put(&x) })
			loop.Each(m.budget, c.Drop, func(key string) { m.machines.remove(key) })
			m.agents.each("", func(a *Agent) { m.followSchedule(a.ID) })
			m.replyWhenCommitted(reply)
		})
	}
}

// commitSchedule commits one page at a time, so that other commits can go in between. It calls then after the last one.
func (m *Master) commitSchedule(pages []registry.ChangeSchedule, then func()) {
	m.changeAgent(scheduleTurn, pages[0], func() {
		if len(pages) > 1 {
			m.commitSchedule(pages[1:], then)
		} else {
			then()
		}
	})
}

// machineOf returns the entry in the schedule that is about an agent, or nil. If there are several, one that is down counts, or else
// the earliest. The addresses in the schedule are ignored for an agent that advertises a name instead of one.
func (m *Master) machineOf(hostname, address string) (found *registry.Machine) {
	if m.machines.len() == 0 {
		return nil
	}
	name := (&registry.Machine{Hostname: hostname}).Key()
	entries := []*registry.Machine{m.machines.get(name)}
	if at, err := netip.ParseAddrPort(address); err == nil {
		ip := at.Addr().String()
		entries = append(entries, m.machines.get(name+ip), m.machines.get((&registry.Machine{IP: ip}).Key()))
	} else {
		entries = append(entries, m.machines.first(name))
	}
	for _, x := range entries {
		if x != nil && (found == nil || x.Down || !found.Down && x.Start < found.Start) {
			found = x
		}
	}
	return found
}

// isDown reports whether an agent's machine is down.
func (m *Master) isDown(hostname, address string) bool {
	x := m.machineOf(hostname, address)
	return x != nil && x.Down
}

const machineIsDown = "the machine is down for maintenance; bring it back with `mezzo maintenance up`"

// followSchedule applies the schedule to an agent. If its window has changed, frameworks get new offers that say so.
func (m *Master) followSchedule(id string) {
	a := m.agents.get(id)
	x := m.machineOf(a.Hostname, a.HTTPAddress)
	if x == a.Maintenance || a.joining {
		return
	}
	a = m.editAgent(id)
	a.Maintenance = x
	m.updateAllocator(allocator.AgentChanged{Agent: a.forAllocator(m.region), ClearFilters: true})
	m.returnOffers(m.offersOn, id, true)
	m.dropObsolete(id)
	switch {
	case x == nil:
	case x.Down:
		m.takeDown(id)
	default:
		m.watchScheduled(id)
	}
}

// takeDown removes an agent whose machine is down, and tells it to end.
func (m *Master) takeDown(id string) {
	m.inTurn(id, func() {
		a := m.editAgent(id)
		if a == nil || !m.isDown(a.Hostname, a.HTTPAddress) {
			return
		}
		a.leaving = true
		m.changeAgent(id, registry.RemoveAgent{ID: id}, func() {
			if a := m.agents.get(id); a.Connected {
				m.refuseAgent(a.Conn, machineIsDown, true)
			}
			// Nobody knows whether the agent obeys, so its tasks aren't gone for sure.
			m.agentRemoved(id, countRemovedUnregistered, mesos.TaskState_TASK_LOST, mesos.OperationState_OPERATION_UNREACHABLE)
		})
	})
}

// Machines returns the maintenance schedule, sorted by host name and address.
func (s *State) Machines() iter.Seq[*registry.Machine] { return s.machines.below("") }

// MachineID converts a machine to a message.
func MachineID(x *registry.Machine) *mesos.MachineID {
	id := &mesos.MachineID{}
	if x.Hostname != "" {
		id.Hostname = &x.Hostname
	}
	if x.IP != "" {
		id.Ip = &x.IP
	}
	return id
}

// MachineName names a machine in errors, as Mesos does.
func MachineName(x *registry.Machine) string {
	text, _ := mesosjson.Marshal(MachineID(x)) // it has no required fields
	return "Machine '" + string(text) + "'"
}

// Unavailability converts a machine's window to a message, and nil to nil.
func Unavailability(x *registry.Machine) *mesos.Unavailability {
	if x == nil {
		return nil
	}
	u := &mesos.Unavailability{Start: &mesos.TimeInfo{Nanoseconds: proto.Int64(x.Start)}}
	if !x.Endless {
		u.Duration = &mesos.DurationInfo{Nanoseconds: proto.Int64(int64(x.Duration))}
	}
	return u
}
