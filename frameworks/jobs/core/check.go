package core

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/batch"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// The limits of a team.
const (
	maxJobs = 2000
	// leastQuota is the smallest Core.Quota. A team can have instancesPerQuota for each of these in its own.
	leastQuota, instancesPerQuota = 64 << 20, 50_000
	// maxChange limits the size of the new versions in one submission. Storing them takes ten times that much memory, and other
	// teams have to wait until it's done.
	maxChange = 8 << 20
	// maxStored and maxEntries are for secrets, and also for notes.
	maxStored  = 4 << 20
	maxEntries = 2000
)

// Estimated sizes in bytes, summed over all parts of the scheduler.
const (
	// jobSize is mostly for ended instances and runs.
	jobSize = 24 << 10
	// An instance has two records, one in the core and one in the store, plus a message.
	recordSize   = 384
	instanceSize = 2*recordSize + job.MaxMessage
	endpointSize = 384
	portSize     = 128
	probeSize    = 384
	volumeSize   = 64 + volume.HomeSize
	// routeSize is for the front doors' table, and for what is stored about a host, apart from its certificate.
	routeSize = 2 << 10
)

// checkTargets checks that what a submission refers to is there.
func (c *Core) checkTargets(s job.Submission) error {
	for name, want := range s.Expect {
		have := 0
		if e := c.cache.Jobs[name]; e != nil {
			have = e.Current().Number
		}
		if have != want {
			return fmt.Errorf("%w: job %.130q is at version %d, not %d", job.ErrConflict, name, have, want)
		}
	}
	for _, name := range s.Stop {
		e, err := c.cache.Get(name)
		if err != nil {
			return err
		}
		if s.Volumes && !e.Spec().Preview && !e.Spec().RunsRestic() {
			return fmt.Errorf("%w: job %q isn't a preview; purge it without --volumes, then use `mezzo job volume delete`", job.ErrConflict, name)
		}
	}
	for _, id := range s.Kill {
		if c.cache.Instances[id] == nil {
			return fmt.Errorf("instance %.200q: %w", id, job.ErrNotFound)
		}
	}
	return nil
}

// Expect returns an error unless jobs have these versions, as in a Submission.
func (c *Core) Expect(versions map[string]int) error {
	return c.checkTargets(job.Submission{Expect: versions})
}

// CheckChange returns an error if the new versions of some jobs are too large for one submission.
func CheckChange(jobs, size int) error {
	if size > maxChange {
		return fmt.Errorf("%w: the new versions of %d jobs would have more than %d MiB; submit fewer at once, or let fewer use the same secret",
			job.ErrConflict, jobs, maxChange>>20)
	}
	return nil
}

// SizeOf returns the least that a version with a normalized spec counts as in CheckChange.
func SizeOf(s job.Spec) int { return cache.SizeOf([]*job.Version{{Spec: s}}) }

// checkVersions checks new versions against the team's other jobs. Stopping jobs is always possible.
func (c *Core) checkVersions(versions []*job.Version, s job.Submission) error {
	if len(versions) == 0 {
		return nil
	}
	specs, size, instances := map[string]*job.Spec{}, cache.SizeOf(versions), 0
	if err := CheckChange(len(versions), size); err != nil {
		return err
	}
	memory := c.releases.Size()
	for _, v := range versions {
		name := v.Spec.Name
		if specs[name] != nil || slices.Contains(s.Stop, name) {
			return fmt.Errorf("%w %q: it appears twice", job.ErrInvalid, name)
		}
		if err := c.checkSpec(&v.Spec, s.Restart); err != nil {
			return err
		}
		specs[name], instances = &v.Spec, instances+max(c.most(&v.Spec), c.earlierCount(name))
		memory += c.memoryOf(&v.Spec, false)
	}
	for name, e := range c.cache.Jobs {
		if size += e.Size; specs[name] == nil {
			if specs[name] = e.Spec(); !e.Stopped && !batch.Spent(e) {
				instances += max(c.most(e.Spec()), c.earlierCount(name))
			}
			memory += c.memoryOf(e.Spec(), e.Stopped || batch.Spent(e)) + batch.ArraySize(e)
		}
	}
	quota := max(c.Quota, leastQuota)
	maxInstances := int(instancesPerQuota * quota / leastQuota)
	if len(specs) > maxJobs || instances > maxInstances || size > cache.MaxHistory {
		return fmt.Errorf("%w: a team can have %d jobs, %d instances and %d MiB of versions; make room with `mezzo job stop --purge`",
			job.ErrConflict, maxJobs, maxInstances, cache.MaxHistory>>20)
	}
	if int64(size+memory) > quota {
		return fmt.Errorf("%w: a team can have %d MiB, but this one would have %.1f of versions and %.1f of jobs and instances; "+
			"make room with `mezzo job stop --purge`", job.ErrConflict, quota>>20, float64(size)/(1<<20), float64(memory)/(1<<20))
	}
	return cmp.Or(checkOrder(versions, specs), checkMemberNames(specs), c.checkWorkers(versions, s, specs))
}

// checkSpec checks that a spec can follow its job's current one.
func (c *Core) checkSpec(s *job.Spec, restart bool) error {
	e := c.cache.Jobs[s.Name]
	if e == nil || !slices.Equal(e.Spec().Task.Ports, s.Task.Ports) { // a stored job can wait for its machine to return
		if err := c.Fleet.CheckAddresses(s); err != nil {
			return err
		}
	}
	switch {
	case e != nil && e.Spec().Type != s.Type:
		return fmt.Errorf("%w: %q is a %s job; to change its type, first run `mezzo job stop --purge %[2]s`", job.ErrConflict, s.Name, e.Spec().Type)
	case e != nil && (e.Spec().Preview != s.Preview || e.Spec().OneOff != s.OneOff):
		return fmt.Errorf("%w: %q can't become a preview or a one-off job, or cease to be one; use another name, or first purge it",
			job.ErrConflict, s.Name)
	case restart && s.IsParameterized():
		return fmt.Errorf("%w %q: it has parameters; run it with `mezzo job dispatch`", job.ErrInvalid, s.Name)
	case s.Type == job.System && !c.Fleet.Listed:
		return fmt.Errorf("%w: count the instances of system job %q: %s; try again", job.ErrUnavailable, s.Name, fleet.Unlisted)
	case e != nil:
		return cmp.Or(c.volumes.CheckResident(s), e.CheckPersistent(s))
	}
	return c.volumes.CheckResident(s)
}

// memoryOf returns how many bytes a job counts as, without its versions. Instances of earlier versions count until they have ended.
func (c *Core) memoryOf(s *job.Spec, stopped bool) int {
	n, each := 0, sizeOfInstance(s)
	if !stopped {
		n = max(c.most(s), c.earlierCount(s.Name))
		n += min(n, surgeOf(s))
	}
	if e := c.cache.Jobs[s.Name]; e != nil && len(e.Instances) > 0 {
		n = max(n, len(e.Instances))
		for _, v := range e.Versions {
			each = max(each, sizeOfInstance(&v.Spec))
		}
	}
	return jobSize + n*each + routeSize*len(s.Routes)
}

// surgeOf returns how many more instances an update can start.
func surgeOf(s *job.Spec) int {
	if s.Type == job.Batch {
		return 0
	}
	if s.Update.Strategy == job.BlueGreen {
		return job.MaxCount
	}
	return max(*s.Update.MaxSurge, s.Update.Canaries)
}

func sizeOfInstance(s *job.Spec) int {
	size := instanceSize + 3*len(s.Name) + containerSize*len(s.Task.Containers)
	size += step.Rank(s.Task.Resident()) * (volumeSize + 3*len(s.Name))
	for _, p := range s.Task.Ports {
		size += portSize + 2*len(p.Name)
	}
	for _, v := range s.Task.Volumes {
		size += volumeSize * step.Rank(volume.Named(v))
	}
	if len(s.Task.Ports) > 0 {
		size += endpointSize + probeSize*max(1, len(s.Task.Health))
	}
	return size
}

// most returns how many instances a job counts as.
func (c *Core) most(s *job.Spec) int {
	if s.Type == job.Batch {
		return s.AtOnce()
	}
	if s.Type != job.System {
		return s.MostInstances()
	}
	if e := c.cache.Jobs[s.Name]; e != nil && !c.Fleet.Listed {
		return e.Wanted
	}
	return len(c.Fleet.Agents)
}

// earlierCount returns how many instances a job can want whatever its latest version says: those of its active run, or of the
// version that it falls back to.
func (c *Core) earlierCount(name string) int {
	e := c.cache.Jobs[name]
	if e == nil {
		return 0
	}
	if stable := e.Version(e.Stable); stable != nil {
		return c.most(&stable.Spec)
	}
	if run := e.LastRun(); run.Phase == job.Running {
		return e.Version(run.Version).Spec.AtOnce()
	}
	return 0
}

// checkOrder refuses dependencies that can never be met.
func checkOrder(versions []*job.Version, specs map[string]*job.Spec) error {
	cleared := map[string]bool{}
	for _, v := range versions {
		for _, name := range v.Spec.Predecessors() {
			if specs[name] == nil {
				return fmt.Errorf("%w %q: it comes after %q, but there is no such job", job.ErrInvalid, v.Spec.Name, name)
			}
			if specs[name].IsParameterized() {
				return fmt.Errorf("%w %q: it comes after %q, which has parameters and never runs by itself", job.ErrInvalid, v.Spec.Name, name)
			}
		}
		if circle := findCircle(specs, cleared, nil, v.Spec.Name); circle != nil {
			return fmt.Errorf("%w %q: these jobs would wait for each other: %.1000s", job.ErrInvalid, v.Spec.Name, strings.Join(circle, " after "))
		}
	}
	return nil
}

func findCircle(specs map[string]*job.Spec, cleared map[string]bool, path []string, name string) []string {
	if cleared[name] || specs[name] == nil {
		return nil
	}
	if at := slices.Index(path, name); at >= 0 {
		return append(path[at:], name)
	}
	path = append(path, name)
	for _, before := range specs[name].Predecessors() {
		if circle := findCircle(specs, cleared, path, before); circle != nil {
			return circle
		}
	}
	cleared[name] = true
	return nil
}

func storedSize[T string | []byte](all map[string]T) (size int) {
	for name, value := range all {
		size += len(name) + len(value)
	}
	return size
}

func checkStored[T string | []byte](what string, all map[string]T) error {
	if len(all) > maxEntries || storedSize(all) > maxStored {
		return fmt.Errorf("%w: a team can have %d %s, with %d MiB in total", job.ErrConflict, maxEntries, what, maxStored>>20)
	}
	return nil
}
