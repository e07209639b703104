//go:build linux

package nemesis

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
)

// target finds the number of the machine that gets a fault.
type target struct {
	name string
	find func(g *game, dice int) int
}

var (
	anyMachine       = target{"any machine", func(_ *game, dice int) int { return 1 + dice%machines }}
	leadingMaster    = target{"the leading master", (*game).leadingMaster}
	leadingScheduler = target{"the leading scheduler", (*game).leadingScheduler}
	webMachine       = target{"a machine of the web service", (*game).webMachine}
	volumeMachine    = target{"the database's machine", func(g *game, _ int) int { return g.database.machine }}
)

// machineAt returns the number of the machine with the given address.
func machineAt(address string) (n int) {
	_, _ = fmt.Sscanf(address, "10.9.0.%d", &n)
	return n
}

// machineNamed returns the number of the machine with the given host name.
func machineNamed(host string) (n int) {
	_, _ = fmt.Sscanf(host, "m%d", &n)
	return n
}

// leadingMaster returns the leading master's machine. If an earlier fault keeps it from finding the leader, it picks any master.
func (g *game) leadingMaster(dice int) int {
	var members []hosttest.RaftMember
	_ = g.admin.get(g.t.Context(), g.anyMaster(), "/masters", &members)
	for _, m := range members {
		if m.Role == "leader" {
			return machineAt(m.HTTP)
		}
	}
	return g.masterMachines()[dice%masters]
}

// leadingScheduler is like leadingMaster, but for the job schedulers.
func (g *game) leadingScheduler(dice int) int {
	var members []group.Member
	_ = g.admin.get(g.t.Context(), g.anyScheduler(), "/v1/members", &members)
	for _, m := range members {
		if m.Role == "leader" {
			return machineAt(m.Address)
		}
	}
	return g.masterMachines()[dice%masters]
}

// webMachine returns the machine of one of the web service's instances, or else any machine.
func (g *game) webMachine(dice int) int {
	s, _ := g.members[shop].status(g.t.Context(), "web")
	if len(s.Instances) == 0 {
		return 1 + dice%machines
	}
	return machineNamed(s.Instances[dice%len(s.Instances)].Host)
}
