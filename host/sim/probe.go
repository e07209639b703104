package sim

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// addChecks gives some tasks a check, a health check, or both.
func (s *client) addChecks(t *mesos.TaskInfo) {
	seconds := func() *float64 { return proto.Float64(s.w.between(0, 2*time.Second).Seconds()) }
	if s.w.chance(0.15) {
		t.HealthCheck = &mesos.HealthCheck{
			Type: mesos.HealthCheck_COMMAND.Enum(), Command: &mesos.CommandInfo{Value: proto.String("true")},
			DelaySeconds: seconds(), IntervalSeconds: seconds(), GracePeriodSeconds: seconds(), ConsecutiveFailures: proto.Uint32(s.w.rng.Uint32N(6)),
		}
	}
	if s.w.chance(0.15) {
		t.Check = &mesos.CheckInfo{
			Type: mesos.CheckInfo_TCP.Enum(), Tcp: &mesos.CheckInfo_Tcp{Port: proto.Uint32(80)}, DelaySeconds: seconds(), IntervalSeconds: seconds(),
		}
	}
	if s.w.chance(s.w.plan.sloppy / 2) { // only agents refuse this
		t.Check = &mesos.CheckInfo{Type: mesos.CheckInfo_TCP.Enum(), Tcp: &mesos.CheckInfo_Tcp{Port: proto.Uint32(0)}}
	}
}

// Probe probes a container. Results are random until the faults stop, and may come after the container has ended.
func (c *containerPort) Probe(_ context.Context, id string, probe containerizer.Probe) {
	p := (*process)(c)
	x := p.m.container(id)
	if !p.alive() || x == nil {
		return
	}
	if !x.started || x.destroyed || x.probing[probe.Index] == p {
		p.w.violate("%s probes container %s, which hasn't started, is destroyed, or is still being probed", p.name, id)
	}
	x.probing[probe.Index] = p
	result := containerizer.Probed{ID: id, Index: probe.Index}
	if !p.w.calm && p.w.chance(0.5) {
		others := []containerizer.ProbeOutcome{containerizer.ProbeFailed, containerizer.ProbeTimedOut, containerizer.ProbeSkipped}
		result.Outcome = others[p.w.rng.IntN(len(others))]
	}
	p.w.after(p.w.between(0, 1500*time.Millisecond), func() {
		if x.watcher == p {
			x.probing[probe.Index] = nil
			x.tell(0, result)
		}
	})
}
