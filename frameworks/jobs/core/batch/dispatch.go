package batch

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// KeptDispatches is how many successful dispatches a team keeps. Failed and stopped dispatches have a separate limit of the same size.
	KeptDispatches = 100
	// ResultTime is the minimum time that an ended dispatch is kept, so that waiting clients can read its result.
	ResultTime = 30 * time.Second
)

// Spent reports whether a job was dispatched from a parameterized job, and has ended. Such a job runs again only on request.
func Spent(e *cache.Entry) bool { return e.Spec().DispatchOf != "" && !e.LastRun().Phase.Active() }

// ExpireDispatches purges the team's oldest ended dispatches if there are more than KeptDispatches. Call it at the
// start of each job's review. It does nothing unless the job being reviewed is an ended dispatch.
func (rs *Runs) ExpireDispatches(e *cache.Entry) {
	if !Spent(e) || e.Purge || !rs.cache.Due(e, e.LastRun().Ended.Add(ResultTime)) {
		return
	}
	var alike []*cache.Entry
	succeeded := e.LastRun().Phase == job.Succeeded
	for _, o := range rs.cache.Jobs {
		if Spent(o) && !o.Purge && (o.LastRun().Phase == job.Succeeded) == succeeded && rs.Now.Sub(o.LastRun().Ended) >= ResultTime && !rs.cache.HasDependents(o) {
			alike = append(alike, o)
		}
	}
	if rs.Look(len(rs.cache.Jobs)); len(alike) <= KeptDispatches {
		return
	}
	slices.SortFunc(alike, func(a, b *cache.Entry) int {
		return cmp.Or(b.LastRun().Ended.Compare(a.LastRun().Ended), cmp.Compare(a.Name, b.Name))
	})
	for _, o := range alike[KeptDispatches:] {
		rs.volumes.DropSpareHomes(o.Spec())
		if o.Stopped, o.Purge = true, true; o != e {
			rs.cache.Touch(o)
		}
	}
}

// oneOffTime is how long a one-off job is kept after it ends. The client normally purges the job at once, but may have been killed.
const oneOffTime = 10 * time.Minute

// ExpireOneOff purges a one-off job that its client failed to purge. Call it at the start of Core.review.
func (rs *Runs) ExpireOneOff(e *cache.Entry) {
	if run := e.LastRun(); e.Spec().OneOff && !run.Phase.Active() && !e.Purge && rs.cache.Due(e, run.Ended.Add(oneOffTime)) {
		e.Stopped, e.Purge = true, true
	}
}

// ExpireLease ends a job's run if the client has stopped renewing the job's lease. Clients can't renew while there is
// no leading scheduler, so no lease expires until job.LeaseTime after this scheduler connected to the master.
func (rs *Runs) ExpireLease(e *cache.Entry, connected time.Time) {
	if !e.Spec().Leased || !e.LastRun().Phase.Active() || connected.IsZero() {
		return
	}
	end := cmp.Or(e.LeaseEnd, e.Current().Time.Add(job.LeaseTime))
	if rs.cache.Due(e, end) && rs.cache.Due(e, connected.Add(job.LeaseTime)) {
		rs.End(e, job.Failed, "the scheduler has lost contact with the command that started the job")
	}
}

// RenewLease extends the lease of a job with Spec.Leased to some time from now. It never shortens the lease.
func (rs *Runs) RenewLease(name string, length time.Duration) error {
	e, err := rs.cache.Get(name)
	if end := rs.Now.Add(length); err == nil && e.Spec().Leased && end.After(e.LeaseEnd) {
		e.LeaseEnd = end
		rs.cache.Touch(e)
	}
	return err
}
