package doctor

import (
	"context"
	"errors"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/trial"
	"github.com/mezzo-cluster/mezzo/host/internal/probe"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
)

// containerTrial runs the trial container on this machine, and turns its result into findings.
type containerTrial struct {
	*localTrial
	*trial.Container
}

// run tests the container, with a peer on another machine if there is one. It removes both even if ctx is canceled.
func (c *containerTrial) run(ctx context.Context) (found []Finding) {
	var peer trial.Instance
	if c.OnNetwork() && c.HasPeers && c.hasWireGuard(ctx) {
		var err error
		if peer, err = c.StartPeer(ctx); err != nil {
			found = named("tunnel", []Finding{warning("", "no container on another machine was tried: %v", err)})
		}
	}
	found = append(c.runProbe(ctx, peer.Host), found...)
	if err := c.Remove(ctx); err != nil {
		found = append(found, named("container", []Finding{warning(c.again(), "the next check removes what this one has left: %v", err)})...)
	}
	return found
}

// runProbe runs the probe's job. If the machine can't provide the planned volume, it runs the job again without a volume.
func (c *containerTrial) runProbe(ctx context.Context, peerHost string) []Finding {
	switch r := c.Container.Run(ctx); {
	case r.Outcome == trial.NotTried:
		return notTried(errors.New(r.Reason))
	case r.Probe != nil:
		return c.describe(c.Plan, *r.Probe, peerHost)
	case c.LacksVolume(r):
		lack := warning("", "a container can't have a local volume with a size: %s\nThat needs free space, loop devices and e2fsprogs.", r.Reason)
		c.Plan.Volume = ""
		return append(c.runProbe(ctx, peerHost), named("volume", []Finding{lack})...)
	default:
		return named("container", []Finding{failure("mezzo logs "+r.Task.ID,
			"a container of the team %s doesn't run here: %s\nThe task's output and the agent's log may say more.", c.Team(), r.Reason)})
	}
}

// describe returns a finding for the container, and one for each step of its plan.
func (c *containerTrial) describe(plan probe.Plan, result probe.Result, peerHost string) []Finding {
	features := []string{"from an image"}
	if result.UserNamespace {
		features = append(features, "in a user namespace")
	}
	if c.OnNetwork() {
		features = append(features, `on the network "cluster"`)
	}
	found := named("container", []Finding{fine("a container of the team %s runs here, %s", c.Team(), strings.Join(features, ", "))})
	add := func(check, target, problem string, good, bad Finding) {
		if problem != "" {
			good = bad
		}
		if target != "" {
			found = append(found, named(check, []Finding{good})...)
		}
	}
	add("volume", plan.Volume, result.Volume, fine("it writes to a local volume"),
		failure("findmnt -T "+shell.Word(c.settings.Agent.WorkDir),
			"it can't write to a local volume: %s\nThe disk may be full or read-only.", result.Volume))
	add("names", plan.NameVariable, result.Name, fine("it resolves its job's name"), c.namesFailure(result.Name))
	add("scheduler", plan.Scheduler, result.Scheduler, fine("it reaches the job scheduler at %s", plan.Scheduler),
		c.schedulerFailure(plan.Scheduler, result.Scheduler))
	add("tunnel", plan.Peer, result.Peer, fine("it reaches a container on %s", peerHost), c.peerFailure(peerHost, result.Peer))
	return found
}
