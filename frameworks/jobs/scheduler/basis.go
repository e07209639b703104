package scheduler

import (
	"context"
	"errors"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// ErrStale means that a request wasn't carried out, because a job has changed since the request's Basis was recorded.
var ErrStale = errors.New("the job has changed meanwhile")

// Basis records the job states that a caller relied on when it authorized a request. The keys are job names.
type Basis map[string]edition

// edition identifies a job's state at one time. It's zero if there is no job. It includes the version's time, because a
// job that is purged and run again reuses the version numbers.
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

// Add records a job's current state. j is nil if no job has the name.
func (b Basis) Add(name string, j *job.Job) { b[name] = editionOf(j) }

type basisKey struct{}

// WithBasis adds b to ctx. If a job in b has changed, a Team method called with the new context returns ErrStale and changes nothing.
func WithBasis(ctx context.Context, b Basis) context.Context {
	return context.WithValue(ctx, basisKey{}, b)
}

type headKey struct{}

// FromHead marks ctx as a request from the named head, which is a job that starts worker jobs. A Team call with this context
// fails and changes nothing if the head has since ended, or may no longer start all the given worker jobs.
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
