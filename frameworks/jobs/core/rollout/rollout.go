// Package rollout moves services and system jobs to their current version, within the limits of their update settings.
// It also replaces instances whose agent is being drained or no longer matches, or whose files have changed.
package rollout

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/queue"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Rollouts decides which instances of services and system jobs start and stop.
type Rollouts struct {
	*step.State

	fleet   *fleet.Fleet
	volumes *volume.Volumes
	placers *placement.Placers
	cache   *cache.Cache
	queue   *queue.Queue

	drains map[string]*drain
}

// New returns a Rollouts that manages the jobs in the given cache.
func New(s *step.State, fl *fleet.Fleet, vs *volume.Volumes, ps *placement.Placers, c *cache.Cache, q *queue.Queue) *Rollouts {
	return &Rollouts{State: s, fleet: fl, volumes: vs, placers: ps, cache: c, queue: q}
}

// rolloutTransitions maps each phase to the phases that a deployment can enter next. A new deployment has the empty
// phase. A batch job's deployment keeps the empty phase until the job is stopped.
var rolloutTransitions = map[job.Phase][]job.Phase{
	"":          {job.Pending, job.Running, job.Succeeded},
	job.Pending: {job.Running, job.Stopped},
	job.Running: {job.Paused, job.Succeeded, job.Failed, job.Stopped},
	job.Paused:  {job.Running, job.Stopped},
	job.Failed:  {job.Succeeded}, // without a version to roll back to, the deployment keeps trying
}

// SetPhase moves a job's deployment to a new phase. It does nothing unless rolloutTransitions allows the transition.
func (ro *Rollouts) SetPhase(e *cache.Entry, phase job.Phase, message string) {
	d := &e.Deployment
	if !slices.Contains(rolloutTransitions[d.Phase], phase) {
		return
	}
	d.Phase, d.Message, d.Progress = phase, message, ro.Now
	ro.Out.Events = append(ro.Out.Events, job.Event{Time: ro.Now, Job: e.Name, Deployment: *d})
	ro.cache.TouchDependents(e)
}

// Begin makes d the job's deployment, and stops the previous deployment if it's still active.
func (ro *Rollouts) Begin(e *cache.Entry, d job.Deployment, phase job.Phase) {
	if e.Deployment.Phase.Active() {
		ro.SetPhase(e, job.Stopped, "replaced by another deployment")
	}
	e.Deployment, e.Demands, e.Revived, e.Move = d, nil, false, cache.Move{}
	e.ForgetFailures()
	e.ForgetReplaced()
	e.ForgetOutcomes()
	ro.SetPhase(e, phase, "")
	ro.cache.Touch(e)
}

// Deploy makes v the job's current version, and begins its deployment.
func (ro *Rollouts) Deploy(e *cache.Entry, v *job.Version, id string) {
	ro.orderUploads(e, v)
	v.Number, v.Time, v.Previous = 1, ro.Now, e.Stable
	promoted := false
	if len(e.Versions) > 0 {
		v.Number, promoted = e.Current().Number+1, v.Revision == e.Current().Revision && !e.Deployment.Trial
		if !reflect.DeepEqual(v.Spec.Cron, e.Spec().Cron) {
			e.NextRun = time.Time{}
		}
	}
	v.Revision = cmp.Or(v.Revision, v.Number)
	ro.cache.AddVersion(e, v)
	if e.Stopped && e.HasHadRoutes() {
		e.Resumed = ro.Now
	}
	e.Stopped, e.Purge, e.Emptied = false, false, ""
	if v.Spec.Type == job.Batch {
		ro.Begin(e, job.Deployment{}, "")
		return
	}
	serving := job.Count(e.Instances, (*job.Instance).Serving)
	trial := v.Spec.Update.Strategy != job.Rolling && serving > 0 && e.CanGoBack() && !promoted
	ro.Begin(e, job.Deployment{ID: id, Before: serving, Trial: trial, AutoPromote: v.Spec.Update.AutoPromote}, job.Pending)
}

// ScaleStable applies a new count to the old instances while an update is pending or awaits promotion. It adds a copy
// of the stable version with the new count, so that a rollback keeps the count, too.
func (ro *Rollouts) ScaleStable(e *cache.Entry, next *job.Version) {
	waits := e.Deployment.Phase.Active() && (e.Deployment.Trial || e.Deployment.Phase == job.Pending)
	if !waits || e.Stopped || !e.CanGoBack() || next.Revision != e.Current().Revision || next.Spec.Autoscale != nil || *next.Spec.Count == *e.Spec().Count {
		return
	}
	v := *e.Version(e.Stable)
	if v.Spec.ListedPeers() > 0 { // with a new count, the old version's instances would disagree about their peers
		return
	}
	v.Spec.Count, v.Spec.Autoscale = next.Spec.Count, nil
	v.Author, v.Reason = next.Author, fmt.Sprintf("version %d, scaled while the update waits", v.Number)
	v.Number, v.Time, v.Previous = e.Current().Number+1, ro.Now, cmp.Or(v.Previous, e.Stable)
	e.Stable = v.Number
	ro.cache.AddVersion(e, &v)
}

// Review starts and stops the instances of a service or system job as its deployment requires.
func (ro *Rollouts) Review(e *cache.Entry) {
	d, current, stable := &e.Deployment, e.Current(), e.Version(e.Stable)
	if e.Spec().Type == job.System && !ro.fleet.Listed {
		e.Waiting = fleet.Unlisted
		return
	}
	wanted := ro.Wanted(e.Spec())
	e.Wanted = wanted
	if d.Phase == job.Pending {
		if e.Waiting = ro.cache.Blocker(e); e.Waiting == "" {
			ro.SetPhase(e, job.Running, "")
		}
	}
	switch {
	case d.Phase == job.Pending && (stable == nil || d.Before == 0):
	case d.Phase == job.Pending, d.Phase == job.Failed && !d.Trial && e.CanGoBack():
		ro.converge(e, e.Instances, goal{version: stable, count: ro.Wanted(&stable.Spec), mixed: true})
	case d.Trial:
		ro.reviewTrial(e)
	default:
		ro.activate(e)
		healthy := ro.converge(e, e.Instances, goal{version: current, count: e.Wanted})
		left := job.Count(e.Instances, func(i *job.Instance) bool {
			return (i.Revision != current.Revision || i.Dismissed) && (job.Live(i) || !job.OutOfTouch(i))
		})
		if healthy >= enough(e, e.Wanted) && left == 0 {
			e.Stable = current.Number
			ro.SetPhase(e, job.Succeeded, "")
			ro.rebalance(e)
		}
		ro.judge(e, healthy, e.Wanted)
		e.Wanted, e.Waiting = max(0, e.Wanted-e.CountOutcomes(job.Succeeded)), cmp.Or(e.Waiting, e.GivenUp())
	}
	if e.Spec().Type == job.System && wanted == 0 && e.Waiting == "" {
		e.Waiting = ro.placers.ForSpec(e.Spec(), ro.placers.Vacancies(), nil).Explain()
	}
}

// ReviewReplacements replaces instances whose template files changed or whose agent is draining. Call it after the job's demands are set.
func (ro *Rollouts) ReviewReplacements(e *cache.Entry) {
	ro.reviewTemplates(e)
	ro.stopStale(e)
	ro.reviewDrained(e)
}

// Wanted returns how many instances a job should have.
func (ro *Rollouts) Wanted(s *job.Spec) int {
	if s.Type != job.System {
		return ro.cache.CountOf(s)
	}
	return ro.placers.ForSpec(s, ro.placers.Vacancies(), nil).Matching()
}

// enough returns how many healthy instances it takes to complete a deployment. Some agents may never have room for a system
// job, and they must not block its updates. So a system job needs only as many instances as were serving before the deployment.
func enough(e *cache.Entry, wanted int) int {
	if e.Spec().Type == job.System && e.Deployment.Before > 0 {
		return min(wanted, e.Deployment.Before)
	}
	return wanted
}

// judge fails a deployment whose instances keep failing or don't become healthy in time, and rolls it back if the job allows.
func (ro *Rollouts) judge(e *cache.Entry, healthy, wanted int) {
	d, u := &e.Deployment, e.Spec().Update
	if healthy > d.Healthy {
		d.Healthy, d.Progress = healthy, ro.Now
	}
	uncopied := ro.volumes.Records.FindAwaiting(func(h *job.Handover) bool { return h.Job == e.Name && h.Failure != "" })
	var why string
	switch {
	case d.Phase != job.Running:
		return
	case uncopied != nil && !d.Rollback:
		why = uncopied.HandoverStatus()
	case e.GivenUp() != "":
		why = e.GivenUp()
	case *u.MaxFailures > 0 && d.Failures >= *u.MaxFailures:
		why = "new instances keep failing: " + e.LastFailure.Message
	case healthy < wanted && u.Deadline.Value() > 0 && ro.cache.Overdue(e, d.Progress, u.Deadline.Value()):
		ro.queue.Pulls.Review(e) // a slow image pull may explain the lack of progress
		why = fmt.Sprintf("no progress for %s: %s", u.Deadline, cmp.Or(e.Waiting, whyUnhealthy(e)))
	default:
		return
	}
	back := *u.AutoRollback && e.CanGoBack() && !ro.cache.GoesBackWhole(e)
	if back && !ro.cache.HasRoomFor(e.Version(e.Stable)) { // a rollback stores another copy of the stable version
		back, why = false, fmt.Sprintf("%s; there is no room to roll back, because a team can have %d MiB of versions", why, cache.MaxHistory>>20)
	}
	ro.SetPhase(e, job.Failed, why)
	ro.cache.Touch(e)
	if back {
		ro.rollBackFailed(e, why)
	}
}

// whyUnhealthy says why the current version's instances aren't healthy. If they have no check results yet, it uses the last failure.
func whyUnhealthy(e *cache.Entry) string {
	const general = "new instances don't pass their checks"
	why := job.WhyNotReady(e.Instances, e.Current().Revision)
	if f := e.LastFailure; why == "" && f != nil && f.Version == e.Current().Number {
		why = f.Message
	}
	if why == "" {
		return general
	}
	return general + ": " + why
}

// rollBackFailed deploys the stable version after a failed update. The rollback may use newer secrets than the stable
// version did. If a rollback with newer secrets fails too, one last rollback restores the old secrets.
func (ro *Rollouts) rollBackFailed(e *cache.Entry, why string) {
	stable := e.Version(e.Stable)
	v := *stable
	note, err := ro.ChooseSecrets(e, &v, false)
	if err != nil { // a secret was deleted, so use the old values to keep the service running
		note, _ = ro.ChooseSecrets(e, &v, true)
	}
	v.Author, v.Reason = "", WithNote(fmt.Sprintf("back to version %d, because version %d failed: %s", v.Number, e.Current().Number, why), note)
	ro.Deploy(e, &v, ro.NewID())
	d := &e.Deployment
	d.Rollback, d.AutoPromote, v.Previous = true, d.Trial, cmp.Or(stable.Previous, stable.Number)
	ro.SetPhase(e, job.Running, "") // a rollback doesn't wait for other jobs
}

// ChooseSecrets picks the secrets for v, a copy of an earlier version, and returns a note that tells the user which values
// it picked. It normally picks the team's current values, because old values have usually been retired for a reason. It
// keeps the old values if the "old" argument is true, or if v differs from the current version only in its secrets.
func (ro *Rollouts) ChooseSecrets(e *cache.Entry, v *job.Version, old bool) (note string, _ error) {
	var changed []string
	for _, name := range slices.Sorted(maps.Keys(v.Secrets)) {
		if !bytes.Equal(v.Secrets[name], ro.cache.Secrets[name]) {
			changed = append(changed, name)
		}
	}
	if len(changed) == 0 {
		return "", nil
	}
	names := job.Shorten(strings.Join(changed, ", "))
	sameSpec := reflect.DeepEqual(ro.cache.WithoutPurged(v.Spec), ro.cache.WithoutPurged(*e.Spec()))
	if old || sameSpec && !reflect.DeepEqual(v.Secrets, e.Current().Secrets) {
		return "it gets the old value of the secret " + names, nil
	}
	current, err := cache.SecretsOf(&v.Spec, ro.cache.Secrets)
	if err != nil {
		return "", fmt.Errorf("%w; to bring back the old value, roll back with --old-secrets", err)
	}
	v.Secrets = current
	v.Revision = e.RevisionOf(v)
	return "it gets the current value of the secret " + names, nil
}

// WithNote appends a note from ChooseSecrets to the text for Version.Reason.
func WithNote(reason, note string) string {
	if note == "" {
		return reason
	}
	return reason + "; " + note
}
