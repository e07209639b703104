package job

import (
	"cmp"
	"slices"
)

// These ratios turn a person's usage into a single number. One CPU counts as memPerCPU MB of memory, and one GPU as cpusPerGPU CPUs.
const memPerCPU, cpusPerGPU = 8192, 16

// lead is the factor by which a person's usage may exceed a competitor's before the person's job must yield. Without this margin,
// two large arrays would take turns after every instance. That would be slow, because each switch means looking at all offers again.
const lead = 1.05

// FairQueue orders a team's waiting jobs like InOrder. But among batch jobs of the same priority, the job whose owner has
// the lowest usage comes first. If two owners have the same usage, the one who was served least recently comes first.
type FairQueue struct {
	people  map[string]*person
	waiting []*person
	// latest is the highest value of person.served.
	latest int64
}

type person struct {
	// jobs has the person's waiting jobs, sorted by InOrder.
	jobs []*Job
	// usage is the total resource usage of the person's batch instances, converted to MB of memory.
	usage int64
	// served is when one of the person's batch instances last started or ended, in Unix nanoseconds.
	served int64
}

// NewFairQueue returns a queue of the waiting jobs. All usage starts at zero, so the caller must call Count for each of the team's jobs.
func NewFairQueue(waiting []*Job) *FairQueue {
	f := &FairQueue{people: map[string]*person{}}
	slices.SortFunc(waiting, InOrder)
	for _, j := range waiting {
		p := f.ownerOf(j)
		if len(p.jobs) == 0 {
			f.waiting = append(f.waiting, p)
		}
		p.jobs = append(p.jobs, j)
	}
	return f
}

func (f *FairQueue) ownerOf(j *Job) *person {
	name := j.Owner()
	if f.people[name] == nil {
		f.people[name] = &person{}
	}
	return f.people[name]
}

// Count adds instances of a job to its owner's usage. The number can be negative. Services don't count, because they belong to the team.
func (f *FairQueue) Count(j *Job, instances int) {
	if j.Spec().Type != Batch || instances == 0 && len(j.Ended) == 0 {
		return
	}
	p, r := f.ownerOf(j), j.Spec().Task.Request()
	p.usage += int64(instances) * int64(r.Mem+memPerCPU*(r.CPUs+cpusPerGPU*r.GPUAmount()))
	if len(j.Ended) > 0 {
		p.served = max(p.served, j.Ended[len(j.Ended)-1].Since.UnixNano())
		f.latest = max(f.latest, p.served)
	}
}

// Serve is like Count, but also marks the job's owner as the most recently served. Call it for instances that are starting now.
func (f *FairQueue) Serve(j *Job, instances int) {
	f.Count(j, instances)
	f.latest++
	f.ownerOf(j).served = f.latest
}

// First returns the job that is next in line for resources, or nil if the queue is empty.
func (f *FairQueue) First() *Job {
	if len(f.waiting) == 0 {
		return nil
	}
	return slices.MinFunc(f.waiting, func(a, b *person) int { return inFairOrder(a.jobs[0], b.jobs[0], a, b) }).jobs[0]
}

// Contested reports whether several people have jobs in the queue.
func (f *FairQueue) Contested() bool { return len(f.waiting) > 1 }

// Remove removes a job that First has returned.
func (f *FairQueue) Remove(j *Job) {
	at := slices.IndexFunc(f.waiting, func(p *person) bool { return p.jobs[0] == j })
	p := f.waiting[at]
	p.jobs[0] = nil // drop the reference, so that the job can be garbage collected once it's purged
	p.jobs = p.jobs[1:]
	if len(p.jobs) == 0 {
		f.waiting = slices.Delete(f.waiting, at, at+1)
	}
}

// Drain removes all jobs, and returns them in the order in which they would start if no instance ended.
func (f *FairQueue) Drain() (jobs []*Job) {
	for j := f.First(); j != nil; j = f.First() {
		f.Remove(j)
		f.Serve(j, max(1, j.Wanted))
		jobs = append(jobs, j)
	}
	return jobs
}

// Compare orders two jobs as the queue would, given their owners' current usage. The jobs don't have to be in the queue.
func (f *FairQueue) Compare(a, b *Job) int { return inFairOrder(a, b, f.ownerOf(a), f.ownerOf(b)) }

func inFairOrder(a, b *Job, ownerA, ownerB *person) int {
	if ownerA == ownerB || !Compete(a, b) {
		return InOrder(a, b)
	}
	return cmp.Or(cmp.Compare(ownerA.usage, ownerB.usage), cmp.Compare(ownerA.served, ownerB.served), InOrder(a, b))
}

// Compete reports whether the queue orders two jobs by their owners' usage. It does so for batch jobs of the same priority.
func Compete(a, b *Job) bool {
	return a.Spec().Type == Batch && b.Spec().Type == Batch && a.Spec().Priority == b.Spec().Priority
}

// MustYield reports whether j must wait for another person's job before j can start more instances.
func (f *FairQueue) MustYield(j *Job) bool {
	usage := float64(f.ownerOf(j).usage)
	return slices.ContainsFunc(f.waiting, func(p *person) bool { return usage > lead*float64(p.usage) && Compete(j, p.jobs[0]) })
}

// UsingMore returns the people who use more than 1.5 times as much as the job's owner does.
func (f *FairQueue) UsingMore(j *Job) (names []string) {
	usage := f.ownerOf(j).usage
	for name, p := range f.people {
		if p.usage > usage+usage/2 {
			names = append(names, name)
		}
	}
	return names
}
