package placement

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func cpus(n float64) fleet.Amounts { return fleet.LimitOf(map[string]float64{"cpus": n}) }

// newPlacers returns placers for four agents with 4 CPUs each. Agents a, b and c are in rack r1, and d is in rack r2.
func newPlacers() *Placers {
	var agents []*fleet.Agent
	for id, rack := range map[string]string{"a": "r1", "b": "r1", "c": "r1", "d": "r2"} {
		room := fleet.Room{Amounts: cpus(4)}
		agents = append(agents, &fleet.Agent{ID: id, Host: id, Port: 5051, Attributes: map[string]string{"hostname": id, "rack": rack}, Total: room, Free: room})
	}
	s := &step.State{}
	fl := fleet.New(s, nil)
	fl.SetList(agents)
	return New(s, fl, volume.New(s, fl, nil, nil))
}

// demand returns a demand for a job whose instances need one CPU. The fields argument holds extra JSON fields for the job's spec.
func demand(t *testing.T, count int, fields string) *Demand {
	t.Helper()
	v := &job.Version{Sharing: &job.Sharing{}}
	if err := json.Unmarshal(fmt.Appendf(nil, `{"name": "a", "count": %d, "task": {"command": "x", "cpus": 1}, %s}`, count, fields), &v.Spec); err != nil {
		t.Fatal(err)
	}
	if err := v.Spec.Normalize(); err != nil {
		t.Fatal(err)
	}
	return &Demand{Version: v, Indexes: job.FreeIndexes(nil, 0, count, nil)}
}

// place returns the agents that a demand's instances get, in order. If an instance doesn't fit, place stops and appends the reason.
func place(p *Placer, d *Demand) (agents string) {
	for _, index := range d.Indexes {
		at := p.BestFor(index)
		if at == nil {
			return agents + "; " + p.ExplainFor(index)
		}
		at.Room.Take(at.Need, "")
		p.Occupy(at, &job.Instance{Index: index})
		agents += at.Agent.ID
	}
	return agents
}

func TestRules(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		count        int
		fields, want string
	}{
		{5, `"type": "service"`, "abcda"},
		{6, `"spread": ["rack"]`, "adbdcd"},
		{5, `"constraint": [{"attribute": "rack", "max_per": 2}]`, "abdd; no agent fits: 4 at the limit of 2 per rack"},
		{4, `"constraint": [{"attribute": "rack", "same": true}]`, "abca"},
		{3, `"constraint": [{"attribute": "rack", "group_by": 3}]`, "ad; no agent fits: 4 whose rack has more instances than another (group_by)"},
		{5, `"affinity": [{"attribute": "rack", "is": "r2"}]`, "dddda"},
		{5, `"constraint": [{"attribute": "rack", "is": "r2"}]`, "dddd; no agent fits: 1 without 1 cpus free, 3 "},
	} {
		ps, d := newPlacers(), demand(t, c.count, c.fields)
		if got := place(ps.ForDemand(d, ps.Vacancies(), nil), d); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.fields, got, c.want)
		}
	}
}

func TestMaxPerCountsInstancesUntilTheyHaveEnded(t *testing.T) {
	t.Parallel()
	ps, d := newPlacers(), demand(t, 2, `"constraint": [{"attribute": "rack", "max_per": 1}]`)
	got := place(ps.ForDemand(d, ps.Vacancies(), []*job.Instance{{Agent: "a", Phase: job.Killing}}), d)
	if !strings.HasPrefix(got, "d; ") || !strings.Contains(got, "counts old instances") {
		t.Errorf("got %q", got)
	}
}

func TestClosedAndSuspectAgentsAreAvoided(t *testing.T) {
	t.Parallel()
	ps, d := newPlacers(), demand(t, 6, `"type": "service"`)
	sites := ps.Vacancies()
	sites[0].Agent.Closed, sites[1].Agent.Refusal, d.Suspects = true, "the disk is full", map[string]int{"c": 1}
	if got := place(ps.ForDemand(d, sites, nil), d); got != "ddddcc" {
		t.Errorf("got %q", got)
	}
}

func TestTrialTakesNothing(t *testing.T) {
	t.Parallel()
	ps, d := newPlacers(), demand(t, 6, `"type": "batch"`)
	sites, quota := ps.Vacancies(), &Allowance{Total: cpus(5)}
	if f := ps.Try(d, d.Indexes, sites, quota); len(f.Missing) != 1 || !f.LacksQuota() {
		t.Errorf("with a quota for 5 of 6, %v are missing", f.Missing)
	}
	if quota.Total != cpus(5) {
		t.Errorf("the quota is now %v", quota.Total)
	}
	for _, s := range sites {
		if s.Room.Amounts != cpus(4) {
			t.Errorf("%s now has %v", s.Agent.ID, s.Room.Amounts)
		}
	}
}
