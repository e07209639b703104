package metrics

import (
	"maps"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// interestTime is how long the scheduler keeps measuring instances after the last scrape.
const interestTime = 10 * time.Minute

// Sample is a measurement of an instance.
type Sample struct {
	// Time is from the agent's clock.
	Time time.Time
	// CPUSeconds is the CPU time since the instance started, and Mem is in MB. They're nil if the agent doesn't measure them.
	CPUSeconds, Mem *float64
	// GPUs adds up the utilization of the instance's GPUs, where a fully busy GPU counts as 1. It's nil if the agent doesn't measure it.
	GPUs *float64

	// cpus is the average number of CPUs used since the previous sample.
	cpus *float64
}

// Tally holds the per-job data that the leader keeps only in memory: resource usage, and counts of failed instances.
// The zero value is ready to use, and it's safe for concurrent use.
type Tally struct {
	mu      sync.Mutex
	scraped time.Time
	// samples maps each instance's ID to its latest sample. The map is replaced, never modified.
	samples map[string]Sample
	endings map[jobKey]endings
}

// endings counts a job's instances that failed or were killed. The kills map is replaced, never modified.
type endings struct {
	failures float64
	kills    map[job.KillReason]float64
}

// Wanted reports whether the metrics were scraped recently. If they weren't, there is no need to measure the instances.
func (t *Tally) Wanted(now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return now.Sub(t.scraped) < interestTime
}

// Measured records a round of samples, keyed by instance ID. It takes ownership of the map.
func (t *Tally) Measured(samples map[string]Sample) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, s := range samples {
		if before := t.samples[id]; s.CPUSeconds != nil && before.CPUSeconds != nil && s.Time.After(before.Time) {
			s.cpus = new(max(0, *s.CPUSeconds-*before.CPUSeconds) / s.Time.Sub(before.Time).Seconds())
			samples[id] = s
		}
	}
	t.samples = samples
}

// Count counts an instance if it has failed or was killed. Call it whenever an instance changes. j can be nil.
func (t *Tally) Count(j *job.Job, i *job.Instance) {
	if j == nil || i.Phase.Active() || i.Phase != job.Failed && i.Killed == "" {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	key := keyOf(j)
	e := t.endings[key]
	e.failures += oneIf(i.Phase == job.Failed)
	if i.Killed != "" {
		kills := map[job.KillReason]float64{}
		maps.Copy(kills, e.kills)
		kills[i.Killed]++
		e.kills = kills
	}
	if t.endings == nil {
		t.endings = map[jobKey]endings{}
	}
	t.endings[key] = e
}

// Prune forgets the counts of the jobs that are stopped or gone.
func (t *Tally) Prune(s *job.State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.endings, func(key jobKey, _ endings) bool { return s.Job(key.name) == nil || s.Job(key.name).Stopped })
}

// read returns the samples and the counts, and records the time of the scrape.
func (t *Tally) read(now time.Time) (map[string]Sample, map[jobKey]endings) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.scraped = now
	return t.samples, maps.Clone(t.endings)
}
