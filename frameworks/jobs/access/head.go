package access

import (
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// grantRecord is the action that audit records show when a caller gives a job the right to dispatch other jobs.
const grantRecord = "GRANT_DISPATCH"

// headMay reports whether a head (a job that dispatches other jobs, its workers) may perform an action on an object.
func headMay(workers []string, action authorizer.Action, o object) bool {
	name, operation := o.Field("name").Text(), o.Field("operation").Text()
	isDispatch := slices.Contains(workers, o.Field("dispatch_of").Text())
	if !o.Field("type").Present() { // the job doesn't exist, so tell from its name whether it would be a dispatched copy of a worker
		isDispatch = slices.ContainsFunc(workers, func(worker string) bool {
			return strings.HasPrefix(name, job.DispatchName(worker, ""))
		})
	}
	switch action {
	case authorizer.ViewJob:
		return isDispatch || slices.Contains(workers, name)
	case authorizer.DispatchJob:
		return slices.Contains(workers, name)
	case authorizer.StopJob:
		return isDispatch && (operation == opStop.name || operation == opPurge.name)
	}
	return false
}

// grants returns the authorization steps for delegating the caller's rights to heads. A head is a job that gets a token for
// dispatching other jobs, its workers. The versions argument holds the request's steps that create new job versions.
//
// The masters can't check a head's token. So whenever a head or one of its workers gets a new version, the scheduler asks the
// policies whether the caller may do everything that the token allows. WorkersOf asks again for each of the head's requests.
func (t *Team) grants(state *job.State, versions []step) (steps []step) {
	proposed, heads := map[string]*job.Version{}, map[string]string{} // heads maps each worker to one of its heads
	var workers []string
	for _, s := range versions {
		if o, ok := s.object.(*jobObject); ok && s.operation != opScale {
			proposed[s.job] = o.version
			if o.version.Spec.IsParameterized() {
				workers = append(workers, s.job)
			}
			for _, worker := range o.version.Spec.Task.Dispatches {
				workers, heads[worker] = append(workers, worker), s.job
			}
		}
	}
	if len(workers) == 0 {
		return nil
	}
	for _, j := range state.Jobs() {
		for _, worker := range j.Workers() {
			if proposed[j.Name] == nil && heads[worker] == "" {
				heads[worker] = j.Name
			}
		}
	}
	for _, worker := range distinct(workers) {
		if heads[worker] != "" {
			steps = append(steps, t.grant(state, heads[worker], worker, proposed[worker])...)
		}
	}
	return steps
}

// grant returns the authorization steps for letting the head job dispatch and manage worker. v is worker's new version, or nil.
func (t *Team) grant(state *job.State, head, worker string, v *job.Version) (steps []step) {
	submitted := v != nil
	if j := state.Job(worker); !submitted && j != nil {
		v = j.Current()
	}
	add := func(op operation, verb string, about *job.Version) {
		s := t.onStored(state, op, worker)
		if about != nil {
			o := t.proposed(about)
			o.operation, s.object = op.name, o
		}
		s.verb, s.record, s.detail = verb, grantRecord, " to "+jobID(head)
		if submitted {
			s.missing = nil
		}
		steps = append(steps, s)
	}
	opView := operation{action: authorizer.ViewJob}
	add(opDispatch, opDispatch.verb, v)
	add(opMarkIdle, opMarkIdle.verb, v)
	add(opView, "view", v)
	if v != nil {
		dispatch := *v
		dispatch.Spec.Name, dispatch.Spec.DispatchOf = job.DispatchName(worker, "any"), worker
		add(opStop, "stop dispatches of", &dispatch)
		add(opPurge, "purge dispatches of", &dispatch)
		add(opView, "view dispatches of", &dispatch)
	}
	return steps
}
