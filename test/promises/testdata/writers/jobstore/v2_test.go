//go:build v2

package store

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func init() {
	next := recorded.Filled([]*job.Job{{Name: "job", Versions: []*job.Version{{Number: 3}}}})
	added = append(added, job.Change{Jobs: next, Kept: map[string][]int{"job": {2}}})
}
