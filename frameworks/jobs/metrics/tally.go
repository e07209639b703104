package metrics

import (
	"maps"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// interestTime is how long a scrape keeps the measurements going.
const interestTime = 10 * time.Minute

// Sample is a measurement of an instance.
type Sample struct {
	// Time is from the agent's clock.
	Time time.Time
	// CPUSeconds is the CPU time since the instance started, and Mem is in MB. They're nil if the agent doesn't measure them.
	CPUSeconds, Mem *float64
	// GPUs is the sum of the fractions of time that the instance's GPUs were busy. It's nil if the agent doesn't measure it.
	GPUs *float64

	// cpus is the use since the sample before.
	cpus *float64
}

// Tally has what a leader knows about a team's jobs, but doesn't store: what they use, and how often their instances have failed.
// The zero value is ready, and it's safe for concurrent use.
type Tally struct {
	mu      sync.Mutex
	scraped time.Time
	// samples has the latest sample of each instance, by its ID. The map is replaced, never modified.
	samples map[string]Sample
	endings map[jobKey]endings
}

// endings counts the instances of a job that have ended badly. kills is replaced, never modified.
type endings struct {
	failures float64
	kills    map[job.KillReason]float64
}

// Wanted reports whether somebody has read the metrics lately. Otherwise, measuring all instances would be a waste.
func (t *Tally) Wanted(now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return now.Sub(t.scraped) < interestTime
}

// Measured takes a round of samples, by the IDs of their instances. It keeps the map.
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

// Count counts an instance of a job if it has ended badly. Call it for each change of an instance. j can be nil.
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

// read returns what a scrape reports.
func (t *Tally) read(now time.Time) (map[string]Sample, map[jobKey]endings) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.scraped = now
	return t.samples, maps.Clone(t.endings)
}
