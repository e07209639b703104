package metrics

import "github.com/mezzo-cluster/mezzo/frameworks/jobs/job"

const megabyte = 1 << 20

// use adds up the resources that running instances requested, and the resources that they actually use.
type use struct {
	requested       job.Request
	cpus, mem, gpus total
}

type total struct {
	sum               float64
	measured, missing int
}

func (t *total) add(value *float64) {
	if value == nil {
		t.missing++
		return
	}
	t.sum += *value
	t.measured++
}

// known is false if instances are running but none was measured. Reporting a sum of 0 would be misleading in that case.
func (t *total) known() bool { return t.measured > 0 || t.missing == 0 }

func useOf(s *job.State, group []*job.Job, samples map[string]Sample) (u use) {
	for _, j := range group {
		for i := range s.InstancesFrom(j.Name, 0) {
			if i.Phase == job.Running {
				u.add(j.TaskOf(i).Request(), samples[i.ID])
			}
		}
	}
	return u
}

func (u *use) add(r job.Request, s Sample) {
	u.requested.CPUs += r.CPUs
	u.requested.Mem += r.Mem
	u.requested.GPUs += r.GPUs
	u.requested.GPUFraction += r.GPUFraction
	u.cpus.add(s.cpus)
	u.mem.add(s.Mem)
	if r.GPUAmount() > 0 {
		u.gpus.add(s.GPUs)
	}
}

func (u use) collect(send sender) {
	send(cpusRequested, u.requested.CPUs)
	send(memRequested, u.requested.Mem*megabyte)
	if u.cpus.known() {
		send(cpusUsed, u.cpus.sum)
	}
	if u.mem.known() {
		send(memUsed, u.mem.sum*megabyte)
	}
	if u.requested.GPUAmount() > 0 {
		send(gpusRequested, u.requested.GPUAmount())
	}
	if u.gpus.measured > 0 {
		send(gpusUsed, u.gpus.sum)
	}
}

// collect sends all counters, even those that are 0. Otherwise, Prometheus would miss their first increase.
func (e endings) collect(send sender) {
	send(failures, e.failures)
	for _, reason := range job.KillReasons() {
		send(kills, e.kills[reason], string(reason))
	}
}
