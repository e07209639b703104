//go:build linux

package nemesis

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// fault breaks something, and returns how to repair it. dice is a random number for other choices than the machine.
type fault struct {
	name  string
	cause func(g *game, m *machine, dice int) (undo func())
	reach reach
	order order
	// instant is set if the cluster starts to recover at once, so that a long wait would add nothing.
	instant bool
	// needsMaster is set if it would do nothing to a machine with only an agent.
	needsMaster bool
}

// reach says how many machines a fault makes sick.
type reach int

const (
	oneMachine reach = iota
	severalMachines
	noMachine
)

// order says where in a round a fault can be.
type order int

const (
	anyOrder order = iota
	first          // it needs a cluster that works, both to begin and to end
	alone
)

// sickens returns the number of the only machine that is sick, or 0.
func (f fault) sickens(m *machine) int {
	if f.reach == noMachine {
		return 0
	}
	return m.number
}

// suitsCommands reports whether the fault can hit a command that changes the machines. The others are commands that need all daemons.
func (f fault) suitsCommands() bool { return f.order == anyOrder || f.name == blackout.name }

// The faults that the planted bugs need, and those with which a game begins or ends.
var (
	powerLoss   = fault{name: "power loss", cause: func(g *game, m *machine, _ int) func() { return g.cutPower(m) }}
	blackout    = fault{name: "power loss on all machines", cause: (*game).blackOut, reach: severalMachines, order: alone, instant: true}
	wrongVolume = fault{name: "reboot with another volume of the same name", cause: (*game).swapVolume, order: alone}
	killAgent   = fault{name: "kill the agent", cause: kill("agent"), instant: true}
	upgrade     = fault{name: "upgrade from the release", cause: (*game).upgradeRelease, reach: noMachine, order: alone}
	replacement = fault{name: "replace a master", cause: (*game).replaceMaster, reach: severalMachines, order: alone, needsMaster: true}
)

func rotation() fault {
	return fault{name: "rotate the keys", cause: (*game).rotate, reach: noMachine, order: alone}
}

func faults() []fault {
	return append(partitions(),
		powerLoss, powerLoss, blackout, wrongVolume, killAgent,
		fault{name: "kill the master", cause: kill("master"), needsMaster: true, instant: true},
		fault{name: "kill the scheduler", cause: kill("jobs"), needsMaster: true, instant: true},
		fault{name: "kill all masters", cause: killAll("master"), reach: severalMachines, instant: true},
		fault{name: "kill all schedulers", cause: killAll("jobs"), reach: severalMachines, instant: true},
		fault{name: "kill any process", cause: (*game).killAny, instant: true},
		fault{name: "kill any process", cause: (*game).killAny, instant: true},
		fault{name: "freeze", cause: (*game).freeze},
		fault{name: "freeze the master", cause: (*game).freezeMaster, needsMaster: true},
		fault{name: "fill the disk", cause: (*game).fill},
		fault{name: "leave and join", cause: (*game).leave, order: first},
		fault{name: "leave and join", cause: (*game).leave, order: first},
		fault{name: "drain", cause: (*game).drain, order: alone},
	)
}

// partitions returns the faults of the network. A client loses a front door only together with the door's machine, because the cluster
// couldn't know of anything less.
func partitions() []fault {
	return []fault{
		{name: "isolate", cause: drop(func(p packet, m, _ int) bool { return p.touches(m) })},
		{name: "drop what it sends", cause: drop(func(p packet, m, _ int) bool { return p.from == m })},
		{name: "drop what it receives", cause: drop(func(p packet, m, _ int) bool { return p.to == m })},
		{name: "drop UDP", cause: (*game).cutTunnel},
		{name: "cut the master off from the masters", cause: dropPorts(masterRaftPort), needsMaster: true},
		{name: "cut the scheduler off from the schedulers", cause: dropPorts(schedulerRaftPort), needsMaster: true},
		{name: "cut between schedulers and masters", cause: dropPorts(masterPort), needsMaster: true},
		{name: "cut between agents and masters", cause: dropPorts(linkPort, agentPort)},
		{name: "cut between agents and schedulers", cause: dropPorts(schedulerPort)},
		{name: "split all machines in two", reach: severalMachines, cause: drop(func(p packet, _, dice int) bool {
			return !p.uses(doorPort) && dice>>slot(p.from)&1 != dice>>slot(p.to)&1
		})},
		{name: "cut one-way links at random", reach: severalMachines, cause: drop(func(p packet, _, dice int) bool {
			return !p.uses(doorPort) && dice>>(2*(slot(p.from)*(machines+1)+slot(p.to)))&3 == 3
		})},
		{name: "delay the daemons' packets", cause: func(g *game, m *machine, dice int) func() {
			match := func(p packet) bool { return p.touches(m.number) && !p.udp && !p.uses(doorPort) }
			return g.network.spoil(&condition{match, time.Duration(20+dice%600) * time.Millisecond})
		}},
	}
}

// slot numbers all machines from 0, with that of the clients.
func slot(machine int) int { return machine % outside }

func drop(match func(p packet, machine, dice int) bool) func(*game, *machine, int) func() {
	return func(g *game, m *machine, dice int) func() {
		return g.network.spoil(&condition{match: func(p packet) bool { return match(p, m.number, dice) }})
	}
}

func (g *game) cutTunnel(m *machine, dice int) func() {
	g.tunnelCuts = append(g.tunnelCuts, g.now())
	return drop(func(p packet, m, _ int) bool { return p.touches(m) && p.udp })(g, m, dice)
}

// dropPorts cuts some ports between a machine and the other machines of the cluster. Half of the cuts are one-way.
func dropPorts(ports ...int) func(*game, *machine, int) func() {
	return drop(func(p packet, m, dice int) bool {
		directions := []bool{p.touches(m), p.touches(m), p.from == m, p.to == m}
		return directions[dice>>8%len(directions)] && p.uses(ports...) && !p.touches(outside)
	})
}

func nothing() {}

func kill(daemon string) func(*game, *machine, int) func() {
	return func(_ *game, m *machine, _ int) func() {
		m.killDaemon(daemon)
		return nothing
	}
}

func killAll(daemon string) func(*game, *machine, int) func() {
	return func(g *game, _ *machine, _ int) func() {
		for _, m := range g.machines {
			m.killDaemon(daemon)
		}
		return nothing
	}
}

// killAny kills a daemon, a plugin, the tunnel, or a process of a container. Each program is as likely as any other.
func (g *game) killAny(m *machine, dice int) func() {
	processes := m.processes()
	names := slices.Sorted(maps.Keys(processes))
	name := names[dice>>8%len(names)]
	pid := processes[name][dice>>24%len(processes[name])]
	g.t.Logf("  the process is %s", name)
	g.harm(m)
	_, _ = m.try("kill -KILL %s", pid) // it may have ended by itself
	return m.revive
}

// freeze stops all processes. The machine's kernel still accepts connections.
func (g *game) freeze(m *machine, _ int) func() {
	m.signalAll("STOP")
	return func() { m.signalAll("CONT") }
}

func (g *game) freezeMaster(m *machine, _ int) func() {
	pid := m.read(machineDir + "/master.pid")
	if pid == "" {
		return nothing
	}
	_, _ = m.try("kill -STOP %s", pid) // another fault may end it
	return func() { _, _ = m.try("kill -CONT %s", pid) }
}

// fill takes all free blocks. It asks for ever smaller pieces, because ext4 refuses a piece that doesn't fit as a whole.
func (g *game) fill(m *machine, _ int) func() {
	g.harm(m)
	m.onDisk(`mkdir /var/lib/filler
		for size in 256M 16M 1M 64K 4K; do
			while n=$((n + 1)); fallocate -l $size /var/lib/filler/$n; do :; done
		done
		[ $(stat -f -c %a /var/lib) -lt 256 ]`)
	return func() { m.do("rm -r /var/lib/filler") }
}

// cutPower makes machines lose all that they haven't synced, at the same moment.
func (g *game) cutPower(victims ...*machine) func() {
	for _, m := range victims {
		g.harm(m)
		m.signalAll("STOP")
	}
	for _, m := range victims {
		m.dropWrites()
	}
	for _, m := range victims {
		m.powerOff()
	}
	return func() {
		for _, m := range victims {
			m.powerOn()
			m.revive()
		}
	}
}

func (g *game) blackOut(*machine, int) func() {
	return g.cutPower(slices.Collect(maps.Values(g.machines))...)
}

// swapVolume reboots the database's machine with an empty volume of the same name, as if somebody had put in the wrong disk. The repair
// puts the right one back.
func (g *game) swapVolume(m *machine, _ int) func() {
	const volume = machineDir + "/agent/plugins/volume-local/volumes/shop_db"
	g.harm(m)
	m.powerOff()
	m.powerOn()
	m.do(`mv %s /var/lib/aside
		mkdir -p /run/empty/data
		truncate -r /var/lib/aside %[1]s
		mkfs.ext4 -q -d /run/empty %[1]s`, volume)
	m.revive()
	return func() { m.do("mv /var/lib/aside %s; sync -f /var/lib", volume) }
}

// drain takes a machine out of service, as for maintenance. Instances with a volume wait for it to come back. If a member of etcd
// is down elsewhere, the drain rightly fails, and the machine is only deactivated.
func (g *game) drain(m *machine, _ int) func() {
	g.harm(m)
	g.absences = append(g.absences, sickness{period{g.now(), forever}, m.number})
	_, err := g.admin.mezzo(g.t.Context(), "agent", "drain", m.name, "--detach", "--move-timeout", "15s", "--grace", "2s")
	if err != nil && strings.Contains(err.Error(), "which can cost the quorum") {
		g.t.Log(err)
	} else {
		must(g.t, err)
	}
	return func() {
		cluster.Within(g.t, recoveryTime, m.name+" is back in service", func() error {
			time.Sleep(time.Second) // until its last task has ended, the master refuses
			_, err := g.admin.mezzo(g.t.Context(), "agent", "reactivate", m.name)
			return err
		})
	}
}

// leave takes a machine out of the cluster. The repair lets it join again, in the same role.
func (g *game) leave(m *machine, _ int) func() {
	g.takeOut(m)
	return func() { g.rejoin(m) }
}

func (g *game) takeOut(m *machine) {
	g.harm(m)
	g.absences = append(g.absences, sickness{period{g.now(), forever}, m.number})
	m.member = false
	if _, err := m.try("mezzo cluster leave --dir $dir --yes"); err != nil {
		g.t.Fatalf("a machine can't leave a healthy cluster: %v", err)
	}
}

func (g *game) rejoin(m *machine) {
	cluster.Within(g.t, recoveryTime, m.name+" joins again", func() error {
		time.Sleep(time.Second)
		if err := g.invite(m); err != nil {
			return err
		}
		return m.awaitReport()
	})
}

// replaceMaster removes the machine of a dead master. The machine that had only an agent becomes the new master, so that one has
// another address. The repair brings the old machine back as an agent, with its volumes.
func (g *game) replaceMaster(m *machine, _ int) func() {
	successor := g.machines[int(g.masterless.Load())]
	g.takeOut(successor)
	g.absences = append(g.absences, sickness{period{g.now(), forever}, m.number})
	m.member = false
	restorePower := g.cutPower(m)
	g.masterless.Store(int32(m.number))
	cluster.Within(g.t, recoveryTime, "the dead "+m.name+" is removed", func() error {
		time.Sleep(time.Second)
		_, err := g.admin.mezzo(g.t.Context(), "cluster", "leave", m.name, "--yes")
		return err
	})
	g.rejoin(successor)
	return func() {
		restorePower()
		g.takeOut(m)
		g.rejoin(m)
	}
}
