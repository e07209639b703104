package job

import (
	"cmp"
	"time"
)

// Autoscale adds and removes instances of a service, so that their average use stays near a target.
type Autoscale struct {
	// Min is the minimum number of instances. A new job starts with this many, unless it has a `count`.
	Min int `json:"min,omitempty" hcl:"min,optional"`
	// Max is the maximum number of instances. The job counts toward the team's limits as if it had this many.
	Max int `json:"max" hcl:"max"`
	// CPU is the target, in percent of the task's `cpus`. Set `cpu`, `mem` or both. With both, the higher instance count wins.
	CPU float64 `json:"cpu,omitempty" hcl:"cpu,optional"`
	// Mem is the target, in percent of the task's `mem`. Cached files don't count.
	Mem float64 `json:"mem,omitempty" hcl:"mem,optional"`
	// DownAfter is how long the load must stay low before instances are removed.
	DownAfter Duration `json:"down_after,omitempty" hcl:"down_after,optional"`
	// WarmUp is how long a new instance's usage is ignored, because startup can use far more than normal work. By default, it's one minute.
	WarmUp Duration `json:"warm_up,omitempty" hcl:"warm_up,optional"`
}

// Scaling is the autoscaler's state for a job: its latest measurements and its latest decision.
type Scaling struct {
	// Count is the number of instances. In a version that has Autoscale, it overrides the spec's count.
	Count int `json:"count"`
	// Decision says how and why Count last changed. Decided is the time of that change.
	Decision string    `json:"decision,omitempty"`
	Decided  time.Time `json:"decided,omitzero"`
	// CPU and Mem are the latest average usage, in percent of the task's request. Each is nil if that resource has no data or no target.
	CPU *int `json:"cpu,omitempty"`
	Mem *int `json:"mem,omitempty"`
	// Note says why the autoscaler isn't adjusting Count to match the usage. It's empty otherwise.
	Note string `json:"note,omitempty"`
}

const defaultWarmUp Duration = "1m"

// WarmUpTime returns WarmUp, or its default.
func (a *Autoscale) WarmUpTime() time.Duration { return cmp.Or(a.WarmUp, defaultWarmUp).Value() }

// Limit returns the allowed count that is closest to n.
func (a *Autoscale) Limit(n int) int { return min(max(n, a.Min), a.Max) }

// normalizeAutoscale must be called before Count gets its default.
func (s *Spec) normalizeAutoscale(p *problems) {
	a := s.Autoscale
	if a == nil {
		return
	}
	a.Min = cmp.Or(a.Min, 1)
	s.Count = cmp.Or(s.Count, new(a.Min))
	p.require(s.Type == Service, "only services can autoscale")
	p.between("autoscale.min", a.Min, 1, MaxCount)
	p.between("autoscale.max", a.Max, a.Min, MaxCount)
	p.require(a.Max < a.Min || a.Limit(*s.Count) == *s.Count, "count must be between autoscale.min and autoscale.max; or remove it")
	p.require(a.CPU != 0 || a.Mem != 0, "autoscale needs a target, such as cpu = 70 or mem = 80")
	p.require(a.CPU == 0 || a.CPU >= 1 && a.CPU <= 10_000, "autoscale.cpu must be a percentage between 1 and 10000, such as 70")
	p.require(a.Mem == 0 || a.Mem >= 1 && a.Mem <= 100, "autoscale.mem must be a percentage between 1 and 100, such as 80")
	p.duration("autoscale.down_after", &a.DownAfter, "5m")
	// Validate a copy, so that WarmUp stays empty. Otherwise, an unchanged job file would differ from the job that an older release stored.
	p.duration("autoscale.warm_up", new(a.WarmUp), defaultWarmUp)
}
