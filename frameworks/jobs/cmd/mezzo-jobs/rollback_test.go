package main

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// memberWith returns a job with one letter for each deployment of its group: c changes the job, r restarts it, a is the scheduler's
// rollback, s stops it, and a dash leaves it alone.
func memberWith(name, events string) member {
	m := member{Status: api.Status{Job: job.Job{Name: name}}}
	for n, event := range events {
		if event == '-' {
			continue
		}
		m.Deployment.ID, m.Stopped = string(rune('0'+n)), event == 's'
		if m.Stopped {
			continue
		}
		v := api.Revision{Version: job.Version{Number: m.Number + 1, Time: time.Unix(int64(n), 0)}}
		v.Spec = job.Spec{Name: name, Priority: v.Number} // it says which version the settings are from
		if event == 'r' {
			v.Spec = m.versions[m.Number-1].Spec
		}
		if event == 'a' {
			v.Reason = "back to version 1, because version 2 failed"
		}
		m.Number, m.versions = v.Number, append(m.versions, v)
	}
	return m
}

func TestUndoLastDeployment(t *testing.T) {
	t.Parallel()
	type versions = map[string]int
	for name, c := range map[string]struct {
		web, db string
		want    versions
		stop    []string
		missing bool
	}{
		"both changed":        {web: "ccc", db: "c-c", want: versions{"web": 2, "db": 1}},
		"one changed earlier": {web: "c-c", db: "cc-", want: versions{"web": 1}},
		"restarted since":     {web: "ccr", db: "c-r", want: versions{"web": 1}},
		"one is already back": {web: "cc-", db: "cca", want: versions{"web": 1}},
		"one was added":       {web: "cc", db: "-c", want: versions{"web": 1}, stop: []string{"db"}},
		"one was removed":     {web: "cc", db: "cs", want: versions{"web": 1, "db": 1}},
		"one stopped later":   {web: "cc-", db: "ccs", want: versions{"web": 1}},
		"first deployment":    {web: "c", db: "c", missing: true},
		"stopped":             {web: "ccs", db: "ccs", missing: true},
	} {
		back, found := undoLastDeployment([]member{memberWith("web", c.web), memberWith("db", c.db)})
		got := versions{}
		for _, s := range back.Jobs {
			got[s.Name] = s.Priority
		}
		if found == c.missing || found && !(maps.Equal(got, c.want) && slices.Equal(back.Stop, c.stop)) {
			t.Errorf("%s: got %v, stop %v, found %t", name, got, back.Stop, found)
		}
	}
}
