package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// memberWith returns a job whose history is given by events, with one letter per deployment of the job's group: c changes the job,
// r restarts it, a is an automatic rollback, s stops it, n scales it, k changes its secret, and a dash leaves it alone.
func memberWith(name, events string) member {
	m := member{Status: api.Status{Job: job.Job{Name: name}}}
	for n, event := range events {
		if event == '-' {
			continue
		}
		m.Stopped = event == 's'
		if m.Stopped {
			m.StopTime = time.Unix(int64(n), 0)
			continue
		}
		v := api.Revision{Version: job.Version{Number: m.Number + 1, Time: time.Unix(int64(n), 0)}}
		v.Spec = job.Spec{Name: name, Priority: v.Number} // the priority shows which version the settings came from
		if strings.ContainsRune("rnk", event) {
			v.Spec = m.versions[m.Number-1].Spec
		}
		switch event {
		case 'n':
			v.Spec.Count = new(5)
		case 'k':
			v.Changes = job.Diff(&job.Version{Secrets: map[string][]byte{"k": {1}}}, &job.Version{Secrets: map[string][]byte{"k": {2}}})
		case 'a':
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
		refusal string
	}{
		"both changed":           {web: "ccc", db: "c-c", want: versions{"web": 2, "db": 1}},
		"one changed earlier":    {web: "c-c", db: "cc-", want: versions{"web": 1}},
		"restarted since":        {web: "ccr", db: "c-r", want: versions{"web": 1}},
		"one is already back":    {web: "cc-", db: "cca", want: versions{"web": 1}},
		"one was added":          {web: "cc", db: "-c", want: versions{"web": 1}, stop: []string{"db"}},
		"one was removed":        {web: "cc", db: "cs", want: versions{"web": 1, "db": 1}},
		"one stopped later":      {web: "cc-", db: "c-s", refusal: "last change stopped db"},
		"one stopped earlier":    {web: "c-c", db: "cs-", want: versions{"web": 1}},
		"secret changed later":   {web: "cc-", db: "c-k", refusal: "a secret of db"},
		"secret changed with it": {web: "cc", db: "ck", want: versions{"web": 1}},
		"scaled since":           {web: "ccn", db: "cc-", want: versions{"web": 1, "db": 1}},
		"scaled with it":         {web: "cn", db: "cc", want: versions{"web": 1, "db": 1}},
		"first deployment":       {web: "c", db: "c"},
		"stopped":                {web: "ccs", db: "ccs"},
	} {
		back, err := undoLastDeployment([]member{memberWith("web", c.web), memberWith("db", c.db)})
		got := versions{}
		for _, s := range back.Jobs {
			got[s.Name] = s.Priority
		}
		asExpected := (err != nil) == (c.refusal != "") && strings.Contains(fmt.Sprint(err), c.refusal)
		if !asExpected || !maps.Equal(got, c.want) || !slices.Equal(back.Stop, c.stop) {
			t.Errorf("%s: got %v, stop %v, error %v", name, got, back.Stop, err)
		}
	}
}

func TestUndoKeepsALaterCount(t *testing.T) {
	t.Parallel()
	back, err := undoLastDeployment([]member{memberWith("web", "ccn")})
	if err != nil || len(back.Jobs) != 1 || back.Jobs[0].Count == nil || *back.Jobs[0].Count != 5 {
		t.Errorf("got %+v, error %v", back.Jobs, err)
	}
}
