package job

import (
	"cmp"
	"slices"
	"time"
)

const (
	// GangPort is the name of the port that a gang's instances use to find each other when they run on the agents' network.
	GangPort    = "gang"
	gangRetries = 3
	maxPriority = 1000
	// maxVariable is Linux's size limit for an environment variable. It also limits a gang's size, because the TF_CONFIG
	// variable lists all of the gang's instances. Each entry takes up to peerSize bytes plus the length of the job's name.
	maxVariable, peerSize = 128 << 10, 64
)

// normalizeQueue checks the fields for gangs and the queue. It can add a port, so call it before the task is normalized.
func (s *Spec) normalizeQueue(p *problems) {
	t := &s.Task
	p.between("priority", s.Priority, -maxPriority, maxPriority)
	p.require(s.Type == Batch || !s.Gang && !s.Preemptible, `gang and preemptible need type = "batch"`)
	p.require(s.CanQueue() || !s.Queues() && !s.Preemptible,
		"gang, priority and preemptible don't work with system jobs, roles, pods, persistent volumes, and custom or revocable resources")
	if !s.Gang {
		if s.Restart.RetryLimit() == 0 && s.Restart.When != OnFailure {
			s.Restart.Retries = nil
		}
		return
	}
	p.between("the count of this gang", *s.Count, 0, maxVariable/(len(s.Name)+peerSize))
	if s.OneOff { // it never starts twice, and its client introduces the instances to each other
		return
	}
	s.Restart.Retries = cmp.Or(s.Restart.Retries, new(gangRetries))
	if len(t.Networks) == 0 && t.PortIndex(GangPort) < 0 {
		t.Ports = append(t.Ports, Port{Name: GangPort})
	}
}

// RetryLimit returns Retries, or 0 if it isn't set.
func (r *Restart) RetryLimit() int { return *cmp.Or(r.Retries, new(0)) }

// CanQueue reports whether the queue is able to set resources aside for this kind of job.
func (s *Spec) CanQueue() bool {
	t := &s.Task
	return s.Type != System && len(s.Roles)+len(t.Revocable)+len(t.Request().Custom) == 0 && !t.IsPod() && !t.Resident()
}

// Queues reports whether the queue sets resources aside for the job as soon as the job is first in line.
func (s *Spec) Queues() bool { return s.Gang || s.Priority != 0 }

// InOrder compares two of one person's jobs by their order in the queue. System jobs come first, and the rest are sorted
// by priority. At the same priority, services come before batch jobs, and then older jobs come before newer ones.
func InOrder(a, b *Job) int {
	rank := func(j *Job) (priority, kind int, since time.Time) {
		switch v := j.Current(); v.Spec.Type {
		case System:
			return maxPriority + 1, 0, v.Time
		case Batch:
			return v.Spec.Priority, 1, j.LastRun().Started
		default:
			return v.Spec.Priority, 0, v.Time
		}
	}
	priorityA, kindA, sinceA := rank(a)
	priorityB, kindB, sinceB := rank(b)
	return cmp.Or(priorityB-priorityA, kindA-kindB, sinceA.Compare(sinceB), cmp.Compare(a.Name, b.Name))
}

// Positions returns the queue position of each job that is waiting for room, keyed by job name. Positions start at 1.
func (s *State) Positions() map[string]int {
	jobs := s.Jobs()
	queued := NewFairQueue(slices.DeleteFunc(slices.Clone(jobs), func(j *Job) bool { return !j.Queued }))
	for _, j := range jobs {
		instances, _ := s.instances.Get([]byte(j.Name))
		queued.Count(j, len(instances))
	}
	positions := map[string]int{}
	for n, j := range queued.Drain() {
		positions[j.Name] = n + 1
	}
	return positions
}
