//go:build v3

package store

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func init() {
	next := job.Job{Name: "job", Runs: []job.Run{{Number: 7}}, Ended: []*job.Instance{{ID: "later"}}}
	next = recorded.Filled(next)
	next.Versions = nil // it keeps those that it has
	history := job.History{Runs: job.Span{Keep: 1}, Ended: job.Span{Skip: 1}}
	added = append(added, job.Change{Jobs: []*job.Job{&next}, History: map[string]job.History{"job": history}})
}
