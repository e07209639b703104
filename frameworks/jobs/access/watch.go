package access

import (
	"context"
	"maps"
	"time"
	"weak"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

const (
	// goneTime is how long a purged job stays hidden. Events about a job can still arrive after the job is purged.
	goneTime = time.Minute
	// hiddenSize is about how many bytes a Watch needs for each hidden job.
	hiddenSize = 96
)

// Watch tracks which jobs are hidden from the client of an event stream.
type Watch struct {
	// hidden maps each job to when it was last found to be hidden.
	hidden map[string]time.Time
	// state is the last state whose jobs were checked for visibility, and checked is when all jobs were last rechecked.
	// If a check needs a call to the master, versions holds the job versions checked since then, to avoid repeating the call.
	state    weak.Pointer[job.State]
	checked  time.Time
	versions map[weak.Pointer[job.Version]]bool
}

// Hides reports whether the client must not learn about a job or a group. Call Team.Follow first.
func (w *Watch) Hides(name string) bool {
	_, hidden := w.hidden[name]
	return hidden
}

// Events returns the events of all jobs, unfiltered. Use Follow and Watch.Hides to find out which events the caller may get.
func (t *Team) Events(ctx context.Context) <-chan *job.Event { return t.team.Events(ctx) }

// Follow updates a watch to match the team's current state, and returns that state unfiltered. The names argument lists
// the jobs and groups that the next event is about, whether or not they exist.
func (t *Team) Follow(ctx context.Context, w *Watch, names ...string) (*job.State, error) {
	state, before := t.state(), len(w.hidden)+len(w.versions)
	if time.Since(w.checked) >= freshTime {
		w.state, w.checked, w.versions = weak.Pointer[job.State]{}, time.Now(), map[weak.Pointer[job.Version]]bool{}
		maps.DeleteFunc(w.hidden, func(_ string, at time.Time) bool { return time.Since(at) > goneTime })
	}
	if w.state.Value() != state {
		if err := t.followJobs(ctx, w, state); err != nil {
			return nil, err
		}
		w.state = weak.Make(state)
	}
	for _, name := range names {
		if state.Job(name) != nil || w.Hides(name) {
			continue
		}
		seen, err := t.sees(ctx, t.unstored("", name))
		if err != nil {
			return nil, err
		}
		w.note(name, seen[0])
	}
	return state, admit.From(ctx).Hold(hiddenSize * int64(len(w.hidden)+len(w.versions)-before))
}

func (t *Team) followJobs(ctx context.Context, w *Watch, state *job.State) error {
	var jobs []*job.Job
	var objects []object
	for _, j := range state.Jobs() {
		if len(w.versions) == 0 || !w.versions[weak.Make(j.Current())] {
			jobs, objects = append(jobs, j), append(objects, t.stored(j))
		}
	}
	seen, err := t.sees(ctx, objects...)
	for n, v := range seen {
		w.note(jobs[n].Name, v)
		if t.filter.Filter == nil {
			w.versions[weak.Make(jobs[n].Current())] = true
		}
	}
	return err
}

func (w *Watch) note(name string, v verdict) {
	if v.allowed {
		delete(w.hidden, name)
		return
	}
	if w.hidden == nil {
		w.hidden = map[string]time.Time{}
	}
	w.hidden[name] = w.checked
}
