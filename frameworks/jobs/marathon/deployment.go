package marathon

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// abandonedNote names the note with the IDs of the deployments that were deleted without a rollback.
const abandonedNote = "marathon.abandoned"

const stopApp = "StopApplication"

// deploying reports whether an app is locked by a deployment.
func (s *server) deploying(state *job.State, j *job.Job) bool {
	return isApp(j) && j.Deployment.Phase.Active() && !s.abandoned(state, j.Deployment.ID)
}

// abandonment is a parsed abandonedNote, which can have an ID for each app.
type abandonment struct {
	note string
	ids  map[string]bool
}

// abandoned reports whether a deployment was deleted without a rollback.
func (s *server) abandoned(state *job.State, id string) bool {
	a := s.abandonment.Load()
	if note := state.Notes[abandonedNote]; a == nil || a.note != note {
		a = &abandonment{note, map[string]bool{}}
		for one := range strings.FieldsSeq(note) {
			a.ids[one] = true
		}
		s.abandonment.Store(a)
	}
	return a.ids[id]
}

type action struct {
	Action string `json:"action"`
	App    string `json:"app"`
}

func actionName(before *job.Version, keepsTasks bool) string {
	switch {
	case before == nil:
		return "StartApplication"
	case keepsTasks:
		return "ScaleApplication"
	}
	return "RestartApplication"
}

func actionOf(j *job.Job) action {
	if j.Stopped {
		return action{stopApp, "/" + j.Name}
	}
	before := j.Version(j.Current().Number - 1)
	return action{actionName(before, before != nil && before.Revision == j.Current().Revision), "/" + j.Name}
}

// deployment is what one request does to its apps. It has a single step, in which each app waits for those that it depends on.
type deployment struct {
	id, version string
	actions     []action
	// open has the jobs that aren't done, sorted. Each event stream has a copy, and a map would take far more memory.
	open []string
	// failed is set once an event stream has said so.
	failed bool
}

// deploymentsIn returns the latest deployments of all jobs, by ID.
func (s *server) deploymentsIn(state *job.State) map[string]*deployment {
	all := map[string]*deployment{}
	for _, j := range state.Jobs() {
		id, began := j.Deployment.ID, j.Current().Time
		if j.Stopped {
			began = j.Deployment.Progress
		}
		if all[id] == nil {
			all[id] = &deployment{id: id, version: stamp(began)}
		}
		if isApp(j) {
			all[id].actions = append(all[id].actions, actionOf(j).forPod(isPod(j)))
		}
		if s.deploying(state, j) {
			all[id].setOpen(j.Name, true)
		}
	}
	return all
}

// underWay returns copies of the deployments that aren't done.
func underWay(all map[string]*deployment) map[string]*deployment {
	open := map[string]*deployment{}
	for id, d := range all {
		if len(d.open) > 0 {
			open[id] = d.clone()
		}
	}
	return open
}

// clone returns a copy whose progress can be changed.
func (d *deployment) clone() *deployment {
	return &deployment{id: d.id, version: d.version, actions: d.actions, open: slices.Clone(d.open)}
}

// without returns a copy that lacks some jobs.
func (d *deployment) without(hidden func(name string) bool) *deployment {
	c := d.clone()
	c.open = slices.DeleteFunc(c.open, hidden)
	if hides := func(a action) bool { return hidden(a.App[1:]) }; slices.ContainsFunc(c.actions, hides) { // otherwise, all streams share the list
		c.actions = slices.DeleteFunc(slices.Clone(c.actions), hides)
	}
	return c
}

// size returns how many apps the deployment takes memory for. It never shrinks.
func (d *deployment) size() int { return max(len(d.actions), cap(d.open)) }

func (d *deployment) setOpen(name string, open bool) {
	switch at, found := slices.BinarySearch(d.open, name); {
	case open && !found:
		d.open = slices.Insert(d.open, at, name)
	case found && !open:
		d.open = slices.Delete(d.open, at, at+1)
	}
}

// event returns the fields of the events about a deployment.
func (d *deployment) event() object {
	step := object{"actions": append([]action{}, d.actions...)}
	return object{"id": d.id, "currentStep": step, "plan": object{"id": d.id, "version": d.version, "steps": []object{step}}}
}

func (c *call) listDeployments() (any, error) {
	all := slices.SortedFunc(maps.Values(underWay(c.deploymentsIn(c.state))), func(a, b *deployment) int { return cmp.Compare(a.version, b.version) })
	return each(all, func(d *deployment) object {
		return object{
			"id": d.id, "version": d.version, "affectedApps": d.affected(false), "affectedPods": d.affected(true),
			"steps": []object{{"actions": d.actions}}, "currentStep": 1, "totalSteps": 1,
			"currentActions": slices.DeleteFunc(slices.Clone(d.actions), func(a action) bool { return c.state.Job(a.App[1:]).Deployment.Phase != job.Running }),
		}
	}), nil
}

// cancelDeployment puts the apps back to how they were before a deployment.
func (c *call) cancelDeployment() (any, error) {
	d := underWay(c.deploymentsIn(c.state))[c.item]
	if d == nil {
		return nil, refuse(http.StatusNotFound, "DeploymentPlan %s does not exist", c.item)
	}
	if c.flag("force") {
		return c.abandon(d)
	}
	ch := newChange()
	for _, a := range d.actions {
		var err error
		j := c.state.Job(a.App[1:])
		switch before := j.Version(j.Current().Number - 1); {
		case j.Stopped:
			_, err = ch.reuse(j.Current())
		case before == nil:
			ch.Stop = append(ch.Stop, j.Name)
		case len(d.actions) == 1: // unlike its definition, the version itself also undoes a restart
			r, err := c.guard.Rollback(c.request.Context(), j.Name, job.Rollback{Version: before.Number}, nil)
			return object{"deploymentId": r.Deployment, "version": stamp(r.Time)}, err
		default:
			_, err = ch.reuse(before)
		}
		if err != nil {
			return nil, err
		}
	}
	c.query.Set("force", "true")
	return c.commit(ch)
}

// abandon hides a deployment and unlocks its apps. They keep their new definitions.
func (c *call) abandon(d *deployment) (any, error) {
	ids := map[string]bool{d.id: true}
	for _, j := range c.whole.Jobs() {
		if isApp(j) && j.Deployment.Phase.Active() && !c.deploying(c.whole, j) {
			ids[j.Deployment.ID] = true
		}
	}
	notes := map[string]string{abandonedNote: strings.Join(slices.Sorted(maps.Keys(ids)), " ")}
	err := c.guard.AbandonDeployment(c.request.Context(), d.id, notes)
	if c.status = http.StatusAccepted; err == nil {
		c.broadcast("deployment_failed", d.event(), each(d.actions, func(a action) string { return a.App[1:] })...)
	}
	return "", err
}
