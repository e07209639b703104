package agent

import (
	"bytes"
	"log/slog"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// framework is a framework with tasks on this agent.
type framework struct {
	id   string
	info []byte
	// brief is a shorter info for registrations. It is nil unless info is longer than usualDescription.
	brief []byte

	principal      string
	checkpoint     bool
	partitionAware bool
	killingState   bool
	terminating    bool // it was shut down, and nobody acknowledges its updates anymore
	unreported     bool // it was left out of a registration because it's terminating
	recorded       bool // it's in the run store
	outdated       bool // info is brief or old, because the principal had no room for the current description

	nextResume time.Duration // on the monotonic clock; see resumeUpdates

	executors map[string]*executor // by key
	current   map[string]*executor // by id: the custom and default executors that the master counts
	tasks     map[string]*task     // of all executors
	view      frameworkView
}

func (a *Agent) addFramework(fi *mesos.FrameworkInfo, encoded []byte) *framework {
	f := &framework{id: fi.GetId().GetValue(), executors: map[string]*executor{}, current: map[string]*executor{}, tasks: map[string]*task{}}
	f.describe(fi, encoded)
	a.charge(f, len(f.info))
	a.frameworks[f.id] = f
	a.counts.frameworks++
	a.view.addFramework(f)
	return f
}

// addNewFramework adds the framework of a launch. If its description doesn't fit, the agent keeps a brief one: the launch is refused, but the
// framework stays until it acknowledges that.
func (a *Agent) addNewFramework(fi *mesos.FrameworkInfo, encoded []byte) *framework {
	if a.descriptionFits(fi.GetPrincipal(), nil, encoded) {
		return a.addFramework(fi, encoded)
	}
	f := a.addFramework(fi, encode(linkv1.Brief(fi)))
	f.outdated = true
	return f
}

// descriptionFits reports whether a principal has room to replace one description of a framework with another.
func (a *Agent) descriptionFits(principal string, old, next []byte) bool {
	return len(next) <= max(len(old), usualDescription) || len(next)-len(old) <= a.quota.room(principal)
}

// redescribe replaces a framework's description. If the new one doesn't fit, only its capabilities take effect.
func (a *Agent) redescribe(f *framework, fi *mesos.FrameworkInfo, encoded []byte) {
	switch f.outdated = !a.descriptionFits(f.principal, f.info, encoded); {
	case f.outdated:
		f.describe(fi, f.info)
	// The description is often unchanged: a registration shortens large descriptions, so the master sends them all again.
	case !bytes.Equal(encoded, f.info):
		a.charge(f, len(encoded)-len(f.info))
		f.describe(fi, encoded)
		a.view.touchFramework(f)
		if f.recorded {
			a.recordFramework(f)
		}
	}
}

func (f *framework) describe(fi *mesos.FrameworkInfo, encoded []byte) {
	f.info, f.brief = encoded, nil
	if len(encoded) > usualDescription {
		f.brief = encode(linkv1.Brief(fi))
	}
	f.principal = fi.GetPrincipal()
	f.checkpoint = fi.GetCheckpoint()
	f.partitionAware, f.killingState = false, false
	for _, c := range fi.GetCapabilities() {
		switch c.GetType() {
		case mesos.FrameworkInfo_Capability_PARTITION_AWARE:
			f.partitionAware = true
		case mesos.FrameworkInfo_Capability_TASK_KILLING_STATE:
			f.killingState = true
		}
	}
}

func (a *Agent) updateFramework(m *linkv1.UpdateFramework) {
	fi, err := decode[mesos.FrameworkInfo]("framework", "", m.GetFrameworkInfo())
	if err != nil {
		a.log(slog.LevelError, "invalid framework from the master", slog.Any("error", err))
		return
	}
	f := a.frameworks[fi.GetId().GetValue()]
	// While a removed framework's tasks end, another principal may get its id, but not its sandboxes.
	if f == nil || f.principal != fi.GetPrincipal() {
		return
	}
	a.redescribe(f, fi, m.FrameworkInfo)
	if m.GetSubscribed() {
		a.resumeUpdates(f)
	}
}

// recordFramework writes a framework to the run store. To save memory, f.info then points into the record.
func (a *Agent) recordFramework(f *framework) {
	r := record.Framework{Info: f.info}
	if f.terminating {
		r.Removed = 1
	}
	value := r.Encode()
	a.write(record.FrameworkKey(f.id), value)
	f.info, f.recorded = record.Last(value, len(f.info)), true
	a.view.touchFramework(f)
}

// shutdownFramework kills all tasks of a framework that was removed. Each update is sent only once, for the master,
// because nobody acknowledges it.
func (a *Agent) shutdownFramework(id string) {
	f := a.frameworks[id]
	if f == nil || f.terminating {
		return
	}
	a.log(slog.LevelInfo, "shutting down framework", slog.String("framework", id))
	f.terminating = true
	if f.recorded {
		a.recordFramework(f)
	}
	loop.Each(a.budget, f.currentExecutors(), a.shutDown)
	var ended []*task
	loop.Each(a.budget, f.sortedTasks(), func(t *task) {
		if !terminal(t.state) {
			a.endTask(t, kill{cause: causeShutdown}, a.shutdownGrace(t.executor))
		} else if f.tasks[t.id] == t {
			ended = append(ended, t)
		}
	})
	a.budget.Then(func() { a.forgetSoon(f, ended) })
}

// reportsOn reports whether the agent may send the master news of a framework now. A master that the agent hasn't told about the framework may have
// given its id to another principal.
func (a *Agent) reportsOn(f *framework) bool { return a.link.registered && !f.unreported }

// completeFramework removes a framework if it has no executors left.
func (a *Agent) completeFramework(f *framework) {
	if len(f.executors) > 0 || a.frameworks[f.id] != f {
		return
	}
	delete(a.frameworks, f.id)
	delete(a.link.launches, f.id)
	a.cancelTimer(f.resumeTimer())
	a.charge(f, -len(f.info))
	a.counts.frameworks--
	if f.recorded {
		a.write(record.FrameworkKey(f.id), nil)
	}
	a.view.completeFramework(f)
}
