package scheduler

import (
	"context"
	"errors"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// ErrStale means that a request wasn't carried out, because a job is no longer as its Basis says.
var ErrStale = errors.New("the job has changed meanwhile")

// Basis has the jobs that the decision about a request depends on, by name, as they were at the time of the decision.
type Basis map[string]edition

// edition identifies a job's state at one time. It's zero if there is no job. A job that is purged and run again has
// the same version numbers as before, but different times.
type edition struct {
	version int
	created time.Time
	stopped bool
}

func editionOf(j *job.Job) edition {
	if j == nil {
		return edition{}
	}
	return edition{j.Current().Number, j.Current().Time.UTC().Round(0), j.Stopped}
}

// Add adds a job, which is nil if there is none with the name.
func (b Basis) Add(name string, j *job.Job) { b[name] = editionOf(j) }

type basisKey struct{}

// WithBasis makes a team's methods return ErrStale, and change nothing, unless the jobs are still as they were.
func WithBasis(ctx context.Context, b Basis) context.Context {
	return context.WithValue(ctx, basisKey{}, b)
}

type headKey struct{}

// FromHead makes a team's methods fail, and change nothing, if the head no longer has these workers when the call gets its turn.
func FromHead(ctx context.Context, name string, workers []string) context.Context {
	return context.WithValue(ctx, headKey{}, func(c *core.Core) error { return c.CheckHead(name, workers...) })
}

func checkBasis(ctx context.Context, c *core.Core) error {
	if checkHead, found := ctx.Value(headKey{}).(func(*core.Core) error); found {
		if err := checkHead(c); err != nil {
			return err
		}
	}
	basis, _ := ctx.Value(basisKey{}).(Basis)
	for name, then := range basis {
		if editionOf(c.Job(name)) != then {
			return ErrStale
		}
	}
	return nil
}
