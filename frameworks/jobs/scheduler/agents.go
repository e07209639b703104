package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// watchAgents lists the agents every second, and less often in large clusters. Offers don't tell about full or draining agents, and
// the operator API's events would include every task.
func (s *session) watchAgents(ctx context.Context) error {
	var returned reconnectTracker
	var search searcher // it belongs to the loop
	for failing := false; ; {
		s.post(s.core.Queue.Listing)
		agents, err := s.team.listAgents(ctx, s.team.pools(nil)...)
		if limits, unused, err := s.team.roleLimits(ctx, agents); err == nil {
			s.post(func() { s.core.Queue.SetLimit(limits, unused) })
		}
		if err == nil {
			s.team.noteNetwork(agents)
			s.prober.noteAgents(agents)
			s.prober.witness.noteAgents(agents, time.Now())
			if returned.searchDue(agents, time.Now()) {
				s.framework.Send(reconcile())
			}
			reopened := returned.reopened(agents)
			applyLimits := s.team.readLimits(s.core)
			s.post(func() {
				applyLimits()
				s.askAbout(s.core.TasksOn(reopened))
				s.core.Fleet.SetRights(s.team.portRights())
				s.core.SetAgents(agents)
				s.core.FollowAddresses()
				s.search(&search)
			})
		} else if !failing && ctx.Err() == nil {
			s.team.Log.Warn("cannot list agents", "error", err)
		}
		failing = err != nil
		if err := backoff.Sleep(ctx, time.Second+time.Duration(len(agents))*4*time.Millisecond); err != nil {
			return err
		}
	}
}

func (t *Team) listAgents(ctx context.Context, pools ...fleet.Pool) (agents []*fleet.Agent, err error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	recovered, err := t.Masters.EachAgent(ctx, func(m *master.Response_GetAgents_Agent) {
		_, endpoint, _ := strings.Cut(m.GetPid(), "@")
		address, _, _ := net.SplitHostPort(endpoint)
		a, total := describeAgent(m.GetAgentInfo(), address), usable(m.GetTotalResources())
		free := total.Minus(usable(m.GetAllocatedResources()).Unallocate())
		a.Total, a.Free, a.Pools = fleet.NewRoom(t.inPool(total, fleet.Pool{})), fleet.NewRoom(t.inPool(free, fleet.Pool{})), t.stock(total, free, pools)
		a.Closed, a.Draining = a.Closed || !m.GetActive() || m.GetDeactivated(), m.DrainInfo != nil
		a.Port, a.Deactivated = portOf(m.GetAgentInfo()), m.GetDeactivated()
		a.Reregistered = m.ReregisteredTime != nil
		a.HasPort53 = hasPort53(m.GetTotalResources())
		agents = append(agents, &a)
	})
	if err != nil {
		return nil, fmt.Errorf("list agents: %w", err)
	}
	for _, info := range recovered {
		a := describeAgent(info, "")
		a.Closed, a.Port = true, portOf(info)
		agents = append(agents, &a)
	}
	return agents, nil
}

// portOf never returns 0, which the core takes for an agent that isn't listed.
func portOf(info *mesos.AgentInfo) int {
	return int(cmp.Or(info.GetPort(), mesos.Default_AgentInfo_Port))
}

func describeAgent(info *mesos.AgentInfo, address string) fleet.Agent {
	a := fleet.Agent{ID: info.GetId().GetValue(), Host: info.GetHostname(), Address: address, Attributes: map[string]string{}}
	if address == "" || net.ParseIP(address).IsUnspecified() {
		a.Address = a.Host
	}
	attributes, _ := wire.AttributesFromMesos(info.GetAttributes()) // the master has checked them
	for _, attribute := range attributes {
		a.Attributes[attribute.Name] = attribute.Value()
	}
	if d := info.GetDomain().GetFaultDomain(); d != nil {
		a.Attributes["region"], a.Attributes["zone"] = d.GetRegion().GetName(), d.GetZone().GetName()
	}
	checkNames(&a)
	return a
}

// pick returns a launch's part of an offer, with some more disk space. It uses up reservations first.
func pick(offered resource.Resources, l placement.Launch, space float64) resource.Resources {
	t, missing := l.Version.Spec.Task.Request(), map[string]resource.Scalar{}
	for name, amount := range t.Custom {
		missing[name], _ = resource.ParseScalar(amount) // the job is valid
	}
	for name, amount := range map[string]float64{"cpus": t.CPUs, "mem": t.Mem, "disk": t.Disk + space, "gpus": float64(t.GPUs)} {
		missing[name], _ = resource.ParseScalar(amount) // the job is valid
	}
	var parts []resource.Resource
	numbers := l.Instance.PortNumbers()
	for _, from := range []resource.Resources{offered.Reserved(), offered.Unreserved()} {
		for r := range from.All() {
			if r.Scalar = min(r.Scalar, missing[r.Name]); r.Scalar > 0 {
				parts, missing[r.Name] = append(parts, r), missing[r.Name]-r.Scalar
			}
			for _, p := range numbers {
				port := r
				if port.Ranges = (resource.Ranges{{Begin: uint64(p), End: uint64(p)}}); r.Name == "ports" && r.Ranges.Contains(port.Ranges) {
					parts = append(parts, port)
				}
			}
		}
	}
	used, _ := resource.New(parts...) // they are parts of valid resources
	return used
}
