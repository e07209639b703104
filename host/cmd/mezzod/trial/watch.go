package trial

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// settleTime is how long a machine may take after a change to accept tasks again, and the job schedulers to choose a leader.
const settleTime = 30 * time.Second

// Watch compares a machine with how it was before a change. It isn't safe for concurrent use.
type Watch struct {
	// Subject has the kind and name of the plugin that the change is about, if any. That plugin must work even if it didn't before.
	Subject report.Status

	login   *client.Client
	daemons []*health
	// agent is the ID of the machine's agent, or "" if it has none.
	agent string
	// lacks has the parts that the container had to do without before the change, and had those that it passed with.
	lacks, had []part
}

// part is something that a container uses, and that a working machine may still lack.
type part string

const (
	imagePart   part = "images"
	volumePart  part = "local volumes"
	networkPart part = `the network "cluster"`
)

// parts returns what the container uses.
func (c *Container) parts() (parts []part) {
	if c.Image {
		parts = append(parts, imagePart)
	}
	if c.Image && c.Plan.Volume != "" {
		parts = append(parts, volumePart)
	}
	if c.OnNetwork() {
		parts = append(parts, networkPart)
	}
	return parts
}

func (c *Container) leaveOut(parts ...part) {
	for _, p := range parts {
		switch p {
		case volumePart:
			c.Plan.Volume = ""
		case networkPart:
			c.Plan.NameVariable, c.Plan.Scheduler = "", ""
		case imagePart:
			c.Image = false
		}
	}
}

// NewWatch reads the plugins of a machine. Call it before the change, with the machine's daemons.
func NewWatch(ctx context.Context, login *client.Client, daemons []fleet.DaemonStatus) *Watch {
	w := &Watch{login: login}
	for _, d := range daemons {
		if d.Kind == fleet.SchedulerKind { // it has no plugins
			continue
		}
		if d.Kind == fleet.AgentKind {
			w.agent = d.AgentID
		}
		w.daemons = append(w.daemons, &health{daemon: d})
	}
	for _, h := range w.daemons {
		h.before, _ = h.read(ctx, login) // without an answer, all plugins count as new
	}
	return w
}

// Rehearse runs the container before the change, and returns the last result. It leaves out parts of the container until it passes,
// so that the change isn't blamed for a firewall or an old kernel. If it never passes, the change has to repair the machine.
func (w *Watch) Rehearse(ctx context.Context) Result {
	if w.agent == "" {
		return Result{Outcome: NotTried, Reason: "the machine has no agent"}
	}
	c, err := Prepare(ctx, w.login, "trial", w.agent)
	if err != nil {
		return notTried(err)
	}
	defer c.Remove(ctx) //nolint:errcheck // TryContainer removes it again
	for lacks := []part(nil); ; c.leaveOut(lacks...) {
		switch r := c.Run(ctx); {
		case r.Outcome == Passed:
			w.lacks, w.had = lacks, c.parts()
			return r
		case !c.Image, r.Task.ID == "" && !r.refused:
			return r
		case c.LacksVolume(r), r.Probe != nil && r.Probe.Volume != "" && c.Plan.Volume != "":
			lacks = append(lacks, volumePart)
		case r.Probe != nil && c.Plan.NameVariable != "":
			lacks = append(lacks, networkPart)
		default:
			lacks = append(lacks, imagePart)
		}
	}
}

// Check returns an error if a plugin of the machine has a new problem, or one that wraps ErrNoAnswer if that isn't known yet.
// Call it first when the change is complete, and then regularly.
func (w *Watch) Check(ctx context.Context) error {
	for _, h := range w.daemons {
		err := h.check(ctx, w.login, w.Subject)
		if err != nil && h.daemon.Kind == fleet.MasterKind {
			return fmt.Errorf("master: %w", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// TryContainer runs the container after the change, and removes it. Call it only if Rehearse has passed. The machine must pass again,
// with all the parts that it had then. The only exception is a machine that has filled up, for which the result is NotTried.
func (w *Watch) TryContainer(ctx context.Context) Result {
	r := w.tryOnce(ctx)
	for end := time.Now().Add(settleTime); r.Outcome == NotTried && !r.refused && time.Now().Before(end); r = w.tryOnce(ctx) {
		if err := backoff.Sleep(ctx, time.Second); err != nil {
			return notTried(err)
		}
	}
	if r.Outcome == NotTried && !r.Crowded && ctx.Err() == nil {
		r.Outcome = Failed
	}
	return r
}

func (w *Watch) tryOnce(ctx context.Context) Result {
	c, err := Prepare(ctx, w.login, "trial", w.agent)
	if err != nil {
		return notTried(err)
	}
	c.leaveOut(w.lacks...)
	for _, p := range w.had {
		if !slices.Contains(c.parts(), p) {
			return Result{Outcome: Failed, Reason: fmt.Sprintf("the agent no longer supports %s; if you want that, pass --no-trial", p)}
		}
	}
	defer c.Remove(ctx) //nolint:errcheck // the scheduler goes on with the removal, and the next trial repeats it
	return c.Run(ctx)
}
