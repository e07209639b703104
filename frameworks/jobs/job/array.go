package job

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// MaxArray is the most indexes that an array can have. At most MaxCount indexes run at once.
	MaxArray = 1_000_000
	// These are the default and the maximum for Restart.MaxFailed. They're low because every commit stores the full list of failed indexes.
	defaultFailed, mostFailed = 100, 1000
)

// IsArray reports whether the job is an array. An array is a batch job that runs at most MaxParallel indexes at a time.
// Its indexes fail independently of each other.
func (s *Spec) IsArray() bool { return s.MaxParallel > 0 }

// AtOnce returns how many instances of the job run at the same time. It doesn't apply to system jobs.
func (s *Spec) AtOnce() int {
	if s.IsParameterized() {
		return 0
	}
	return min(*s.Count, cmp.Or(s.MaxParallel, MaxCount))
}

// FailureLimit returns MaxFailed, or its default.
func (r *Restart) FailureLimit() int { return *cmp.Or(r.MaxFailed, new(defaultFailed)) }

func (s *Spec) normalizeCount(p *problems) {
	p.require(!s.FitMachines || s.Type == Service && s.Autoscale == nil && len(s.Task.Peers) == 0 && s.Task.HasVolume(Volume.Local),
		"fit_machines is for a service with a local volume, and without autoscale and peers")
	if s.Type != Batch || s.Gang {
		p.between("count", *s.Count, 0, MaxCount)
		p.require(s.MaxParallel == 0 && s.Restart.MaxFailed == nil, "max_parallel and restart.max_failed are only for batch jobs that aren't gangs")
		return
	}
	if *s.Count > MaxCount {
		s.MaxParallel = cmp.Or(s.MaxParallel, MaxCount)
		p.require(!s.Task.HasVolume(Volume.Local), "a job with local volumes can have a count of up to %d; use network storage", MaxCount)
	}
	p.between("count", *s.Count, 0, MaxArray)
	p.between("max_parallel", s.MaxParallel, 0, MaxCount)
	p.between("restart.max_failed", s.Restart.FailureLimit(), 0, mostFailed)
	p.require(s.IsArray() || s.Restart.MaxFailed == nil, "restart.max_failed needs max_parallel")
}

// Array tracks the progress of an array job. It doesn't list the successful indexes, so its size doesn't depend on the
// count. An index below Next has succeeded unless it has an instance, or is in Again or Failed.
type Array struct {
	Count int `json:"count"`
	// Next is the first index that has never been launched. No higher index has been launched either.
	Next int `json:"next"`
	// Again has the indexes that wait for another launch.
	Again []Retry `json:"again,omitempty"`
	// Failed has the indexes that have used up their retries, in order.
	Failed []int `json:"failed,omitempty"`
	// Since is when the array last started from scratch. A run that continues an earlier run keeps this time.
	Since time.Time `json:"since,omitzero"`
}

// Retry is an index that waits for another launch.
type Retry struct {
	Index     int       `json:"index"`
	Failures  int       `json:"failures,omitempty"`
	NotBefore time.Time `json:"not_before,omitzero"`
}

// Take records the launch of an index, and returns how many times the index has failed before.
func (a *Array) Take(index int) (failures int) {
	if index < a.Next {
		at := slices.IndexFunc(a.Again, func(r Retry) bool { return r.Index == index })
		failures = a.Again[at].Failures
		a.Again = slices.Delete(a.Again, at, at+1)
		return failures
	}
	for ; a.Next < index; a.Next++ { // a skipped index is waiting for the agent that has its volumes
		a.Again = append(a.Again, Retry{Index: a.Next})
	}
	a.Next++
	return 0
}

// Count returns how many indexes an active run has.
func (r *Run) Count() int { return max(len(r.Attempts), r.Array.Count) }

// ListFailed formats the failed indexes, as in "3, 7-9".
func (a *Array) ListFailed() string { return ListIndexes(a.Failed) }

// ListIndexes formats a sorted list of indexes, as in "3, 7-9".
func ListIndexes(indexes []int) string {
	var parts []string
	for rest := indexes; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n] == rest[0]+n {
			n++
		}
		part := fmt.Sprint(rest[0])
		if n > 1 {
			part += fmt.Sprint("-", rest[n-1])
		}
		parts, rest = append(parts, part), rest[n:]
	}
	return strings.Join(parts, ", ")
}
