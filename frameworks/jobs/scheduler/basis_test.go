package scheduler

import (
	"errors"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Someone may update or stop a job after a request to scale it was authorized. That request must not undo the update,
// or restart the stopped job.
func TestDecisionsHoldOnlyForTheSameJob(t *testing.T) {
	t.Parallel()
	spec, now := job.Spec{Name: "web", Task: job.Task{Command: "x"}}, time.Now()
	if err := spec.Normalize(); err != nil {
		t.Fatal(err)
	}
	at := func(number int, created time.Time, stopped bool) *job.Job {
		return &job.Job{Name: "web", Stopped: stopped, Versions: []*job.Version{{Number: number, Time: created, Spec: spec}}}
	}
	c := core.New(job.NewState().Apply(job.Change{Jobs: []*job.Job{at(2, now, false)}}), "id")
	for name, test := range map[string]struct {
		then *job.Job
		want error
	}{
		"the same":              {at(2, now.UTC(), false), nil},
		"created since":         {nil, ErrStale},
		"updated since":         {at(1, now, false), ErrStale},
		"purged, and run again": {at(2, now.Add(-time.Hour), false), ErrStale},
		"stopped then":          {at(2, now, true), ErrStale},
	} {
		basis := Basis{}
		basis.Add("web", test.then)
		if err := checkBasis(WithBasis(t.Context(), basis), c); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", name, err, test.want)
		}
	}
}
