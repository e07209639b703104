package inventory

import (
	"context"
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

const (
	fitnessInterval = time.Second
	// pluginGrace is how long a plugin may be down before the agent refuses tasks. Until then, launches wait for it.
	pluginGrace = 30 * time.Second
)

// Fitness checks whether the machine can launch tasks at all. That requires some free disk space, and the plugins that
// every launch calls.
type Fitness struct {
	workDir, runtimeDir folder
	// downPlugin returns the name of a required plugin that is down, or "" if all are up.
	downPlugin func() string

	// Only the check method uses the fields below.
	last      agent.Refusal
	pluginsUp time.Time // when all plugins were last seen running
}

// NewFitness returns the Fitness of an agent with these folders and plugins.
func NewFitness(workDir, runtimeDir string, plugins *plugin.Host) *Fitness {
	return &Fitness{
		workDir:    folder{"work_dir", workDir, 16 << 20},
		runtimeDir: folder{"runtime_dir", runtimeDir, 1 << 20},
		downPlugin: func() string { return downPlugin(plugins) },
	}
}

func downPlugin(plugins *plugin.Host) string {
	for _, needed := range []string{kind.Isolator, kind.Authorizer} {
		for _, p := range plugins.Of(needed) {
			if s := p.Status(); s.State != report.Ready {
				return fmt.Sprintf("%s %q", s.Kind, s.Name)
			}
		}
	}
	return ""
}

// Watch checks the machine in the background until ctx ends, and posts an event whenever the machine loses or regains
// the ability to launch tasks. Watch returns after the first check, so that the agent can register with the result.
func (f *Fitness) Watch(ctx context.Context, post func(agent.Event)) {
	report := func() {
		if f.check(time.Now()) {
			post(agent.RefusalChanged{Refusal: f.last})
		}
	}
	f.pluginsUp = time.Now()
	report()
	go func() {
		for backoff.Sleep(ctx, fitnessInterval) == nil {
			report()
		}
	}()
}

// check updates f.last, and reports whether it has changed.
func (f *Fitness) check(now time.Time) (changed bool) {
	down := f.pluginRefusal()
	if down.Reason == "" {
		f.pluginsUp = now
	}
	found := f.diskRefusal(1)
	if f.last.Cause == agent.DiskFull && found.Reason == "" {
		found = f.diskRefusal(2) // hysteresis, so that the result doesn't flap
	}
	if found.Reason == "" && now.Sub(f.pluginsUp) >= pluginGrace {
		found = down
	}
	if found == f.last || found.Cause == agent.DiskFull && f.last.Cause == agent.DiskFull {
		return false
	}
	f.last = found
	return true
}

func (f *Fitness) diskRefusal(factor uint64) agent.Refusal {
	if r := f.workDir.refusal(factor); r.Reason != "" {
		return r
	}
	return f.runtimeDir.refusal(factor)
}

func (f *Fitness) pluginRefusal() agent.Refusal {
	name := f.downPlugin()
	if name == "" {
		return agent.Refusal{}
	}
	return agent.Refusal{Cause: agent.PluginDown, Reason: name + " is down"}
}

// Fault returns what is wrong with the machine right after a failed launch, or "" if the task is to blame. A task whose own
// downloads filled the disk is to blame, because it would fill the next agent's disk too. Fault is safe for concurrent use.
func (f *Fitness) Fault(sandbox string) string {
	r := f.diskRefusal(1)
	if r.Reason == "" || r.Cause == agent.DiskFull && f.workDir.filledBy(sandbox) {
		r = f.pluginRefusal()
	}
	return r.Reason
}
