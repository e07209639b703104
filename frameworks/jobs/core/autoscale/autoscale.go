// Package autoscale sets a service's instance count based on its CPU and memory usage.
package autoscale

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Scalers sets the instance counts of the jobs that autoscale.
type Scalers struct {
	*step.State

	cache *cache.Cache

	byJob map[string]*scaler
}

// New returns a Scalers for the jobs in a cache.
func New(s *step.State, c *cache.Cache) *Scalers {
	return &Scalers{State: s, cache: c, byJob: map[string]*scaler{}}
}

// Autoscaling works like Kubernetes' Horizontal Pod Autoscaler. Each round of measurements recommends the count that would bring the
// average usage to its target. Scaling up is immediate. Scaling down never goes below the highest count recommended within down_after.
const (
	// tolerance is how far the usage can be from its target before the count changes.
	tolerance = 0.1
	// One round can at most double the count, or add leastStep instances if that's more.
	leastStep = 4
)

// Usage is a measurement of an instance. CPU and Mem are nil if its agent doesn't measure them.
type Usage struct {
	// Time is from the agent's clock.
	Time time.Time
	// CPU is the CPU time since the instance started, in seconds. Mem is in MB.
	CPU, Mem *float64
}

// scaler is a job's autoscaling state between rounds. It isn't stored, so a new leader waits a full down_after before scaling down.
type scaler struct {
	// previous has the last round's measurements, by instance.
	previous map[string]Usage
	// asked lists recently recommended counts, highest first. A count is dropped once a later round recommends the same or more.
	asked []askedCount
}

type askedCount struct {
	count int
	at    time.Time
}

func (ss *Scalers) scalerOf(e *cache.Entry) *scaler {
	if ss.byJob[e.Name] == nil {
		ss.byJob[e.Name] = &scaler{}
	}
	return ss.byJob[e.Name]
}

// SetCount sets a job's count, as if a round of measurements had recommended it.
func (ss *Scalers) SetCount(e *cache.Entry, n int) {
	ss.scalerOf(e).asked = []askedCount{{n, ss.Now}}
	ss.rescale(e, ss.cache.CountOf(e.Spec()), n, "on request")
}

// highest records a round's recommended count, and returns the highest count within the window.
func (s *scaler) highest(count int, now time.Time, window time.Duration) int {
	s.asked = slices.DeleteFunc(s.asked, func(a askedCount) bool { return a.count <= count || now.Sub(a.at) >= window })
	s.asked = append(s.asked, askedCount{count, now})
	return s.asked[0].count
}

// ruling returns the spec that controls the instance count. That's normally the current spec. The stable spec stays in
// control while an update is pending or awaits promotion, and after a new revision has failed.
func ruling(j *job.Job) *job.Spec {
	d, stable := j.Deployment, j.Version(j.Stable)
	if stable != nil && (d.Trial || d.Phase == job.Pending || d.Phase == job.Failed && stable.Revision != j.Current().Revision) {
		return &stable.Spec
	}
	return &j.Current().Spec
}

// Applies reports whether a job is currently autoscaling. If so, pass the usage of its instances to Scalers.Measured.
func Applies(j *job.Job) bool { return !j.Stopped && ruling(j).Autoscale != nil }

// KeepCount stores an autoscaling job's instance count. An update's new min or max applies only after the update succeeds.
func (ss *Scalers) KeepCount(e *cache.Entry) {
	switch s, deployed := e.Spec(), e.Stable == e.Current().Number; {
	case e.Stopped, s.Autoscale == nil && deployed:
		e.Scaling = job.Scaling{}
		delete(ss.byJob, e.Name)
	case s.Autoscale != nil && (deployed || e.Scaling.Count == 0):
		e.Scaling.Count = ss.cache.CountOf(s)
	}
}

// Measured scales the jobs based on a round of measurements. The failures map has the error of each agent that didn't answer.
func (ss *Scalers) Measured(usage map[step.Task]Usage, failures map[string]string) {
	for _, e := range ss.cache.Find(func(e *cache.Entry) bool { return Applies(&e.Job) }) {
		ss.cache.Modify(e)
		ss.autoscale(e, usage, failures)
	}
}

// load is the usage of a job's instances, as percentages of their requests.
type load struct {
	cpu, mem []float64
	// instances counts all live instances, including those without measurements.
	instances int
}

// warm reports whether an instance has warmed up and begun to get requests. Until then, its usage doesn't reflect the job's load.
func (ss *Scalers) warm(e *cache.Entry, i *job.Instance) bool {
	settled := i.WasReady || !i.Ready.IsZero() && ss.Now.Sub(i.Ready) >= e.Spec().Update.HealthyFor.Value()
	return i.Phase == job.Running && !i.Standby && settled && ss.Now.Sub(i.Started) >= ruling(&e.Job).Autoscale.WarmUpTime()
}

// loadOf collects a job's load. An instance that is no longer ready counts only if its usage is above the target. High
// usage may be the reason why the instance fails its checks, but low usage only means that it gets no requests.
func (ss *Scalers) loadOf(e *cache.Entry, usage map[step.Task]Usage) (l load) {
	targets, previous := ruling(&e.Job).Autoscale, ss.scalerOf(e).previous
	ss.scalerOf(e).previous = map[string]Usage{}
	for _, i := range e.Instances {
		if !job.Live(i) {
			continue
		}
		l.instances++
		u, found := usage[step.Task{ID: i.ID, Agent: i.Agent}]
		if !found || !ss.warm(e, i) {
			continue
		}
		add := func(used *[]float64, percent, target float64) {
			if i.Serving() || percent > target {
				*used = append(*used, percent)
			}
		}
		task, before := e.TaskOf(i), previous[i.ID]
		if ss.scalerOf(e).previous[i.ID] = u; u.Mem != nil {
			add(&l.mem, 100**u.Mem/task.Request().Mem, targets.Mem)
		}
		if u.CPU != nil && before.CPU != nil && *u.CPU >= *before.CPU && u.Time.After(before.Time) {
			add(&l.cpu, 100*(*u.CPU-*before.CPU)/u.Time.Sub(before.Time).Seconds()/task.Request().CPUs, targets.CPU)
		}
	}
	return l
}

// needed returns the instance count that would bring the average usage to the target. It also returns the current average, if known.
func needed(used []float64, instances, count int, target float64) (int, *int) {
	if len(used) == 0 {
		return count, nil
	}
	sum := 0.0
	for _, percent := range used {
		sum += percent
	}
	average, now := sum/float64(len(used)), float64(count)
	// Treat instances without data as idle when scaling up, and as busy when scaling down. When scaling up, also ignore
	// an update's surge instances, so that they don't make the job grow.
	least := average * float64(min(len(used), count)) / target
	most := (sum + float64(instances-len(used))*max(100, target)) / target
	switch {
	case least > now*(1+tolerance):
		count = int(math.Ceil(min(least, max(2*now, now+leastStep))))
	case most < now*(1-tolerance) && average < target*(1-tolerance):
		count = int(math.Ceil(most))
	}
	return count, new(int(math.Round(min(average, math.MaxInt32))))
}

func (ss *Scalers) autoscale(e *cache.Entry, usage map[step.Task]Usage, failures map[string]string) {
	a, s, l := ruling(&e.Job).Autoscale, &e.Scaling, ss.loadOf(e, usage)
	count, want, why, missing := ss.cache.CountOf(ruling(&e.Job)), -1, "", false
	weigh := func(name string, used []float64, target float64) *int {
		if target == 0 {
			return nil
		}
		n, average := needed(used, l.instances, count, target)
		if missing = missing || average == nil; n > want && average != nil {
			why = fmt.Sprintf("%s was at %d%%, and the target is %g%%", name, *average, target)
		}
		want = max(want, n)
		return average
	}
	s.CPU, s.Mem = weigh("cpu", l.cpu, a.CPU), weigh("mem", l.mem, a.Mem)
	if len(ss.scalerOf(e).asked) == 0 {
		ss.scalerOf(e).asked = []askedCount{{count, ss.Now}}
	}
	next := min(ss.scalerOf(e).highest(a.Limit(want), ss.Now, a.DownAfter.Value()), max(count, a.Limit(want)))
	switch s.Note = ""; {
	case missing:
		s.Note = "data is missing: " + whyNoData(e, usage, failures)
	case want > a.Max && next == count:
		s.Note = "the job is at its maximum"
	case a.Limit(want) >= count: // nothing delays scaling up
	case e.Deployment.Phase.Active():
		next, s.Note = count, "it scales down after the deployment"
	case next == count:
		s.Note = fmt.Sprintf("it scales down if the use stays low for %s", a.DownAfter)
	}
	if next = a.Limit(next); next != count {
		s.Note = ""
		ss.rescale(e, count, next, why)
	}
}

func whyNoData(e *cache.Entry, usage map[step.Task]Usage, failures map[string]string) string {
	why := "no instance is ready"
	for _, i := range e.Instances {
		switch u := usage[step.Task{ID: i.ID, Agent: i.Agent}]; {
		case !i.Serving():
		case failures[i.Agent] != "":
			return fmt.Sprintf("ask agent %s: %.300s", i.Host, failures[i.Agent])
		case u.CPU == nil || u.Mem == nil:
			return fmt.Sprintf("agent %s reports no use for %s; if that lasts, check its log, and that policies allow view_container", i.Host, i.ID)
		default:
			why = "the instances are still warming up"
		}
	}
	return why
}

func (ss *Scalers) rescale(e *cache.Entry, from, to int, why string) {
	e.Scaling.Count, e.Scaling.Decided, e.Scaling.Decision = to, ss.Now, fmt.Sprintf("from %d to %d: %s", from, to, why)
	ss.cache.Touch(e)
}

// CheckScale validates Submission.Scale.
func (ss *Scalers) CheckScale(s job.Submission) error {
	for name, n := range s.Scale {
		e, err := ss.cache.Get(name)
		switch {
		case err != nil:
			return err
		case len(s.Jobs) > len(s.Scaled) || len(s.Stop)+len(s.Secrets) > 0:
			return fmt.Errorf("%w: a request with scale can't also change jobs or secrets", job.ErrInvalid)
		case e.Stopped:
			return fmt.Errorf("%w: job %q is stopped; start it with `mezzo job restart %[2]s`", job.ErrConflict, name)
		case e.Spec().Autoscale == nil:
			return fmt.Errorf("%w: job %q doesn't autoscale, so you need the right to view it", job.ErrConflict, name)
		case e.Spec().Autoscale.Limit(n) != n:
			return fmt.Errorf("%w: job %q autoscales between %d and %d instances; for %d, change min or max in its file",
				job.ErrConflict, name, e.Spec().Autoscale.Min, e.Spec().Autoscale.Max, n)
		case ruling(&e.Job).Autoscale == nil || ruling(&e.Job).Autoscale.Limit(n) != n:
			return fmt.Errorf("%w: version %d of job %q sets the count until its update is done, and doesn't allow %d instances; "+
				"promote the update or roll it back first", job.ErrConflict, e.Stable, name, n)
		}
	}
	return nil
}
