package job

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/ledger"
)

func atHour(n int) time.Time { return time.Date(2030, 6, 15, n, 0, 0, 0, time.UTC) }

// trainer returns a job with three versions: alice's has 2 CPUs, bob's has 4, and the last is an automatic rollback with no author.
func trainer(name, dispatchOf string) *Job {
	version := func(n int, author string, cpus float64) *Version {
		return &Version{Number: n, Revision: n, Author: author, Spec: Spec{Name: name, DispatchOf: dispatchOf, Task: Task{CPUs: cpus}}}
	}
	return &Job{Name: name, Versions: []*Version{version(1, "alice", 2), version(2, "bob", 4), version(3, "", 1)}}
}

// enters returns a change in which the given version's instance enters a phase at the given hour. The instance was launched at 1:00.
func enters(name string, version int, phase Phase, hour int) Change {
	i := &Instance{ID: fmt.Sprint(version), Job: name, Version: version, Revision: version, Phase: phase, Launched: atHour(1)}
	return Change{Time: atHour(hour), Instances: []*Instance{i}}
}

func TestUsageIsCounted(t *testing.T) {
	t.Parallel()
	begin, start := Change{Metered: atHour(0)}, enters("a", 1, Starting, 1)
	purge, late := enters("a", 1, Stopped, 4), enters("a", 1, Succeeded, 9)
	purge.Removed, late.EndedAt = []string{"a"}, map[string]time.Time{"1": atHour(2)}
	for name, tt := range map[string]struct {
		changes []Change
		want    string // the usage at 11:00
	}{
		"still running":         {[]Change{begin, start, enters("a", 1, Running, 2)}, "a alice 20"},
		"ended":                 {[]Change{begin, start, enters("a", 1, Killing, 2), enters("a", 1, Failed, 3)}, "a alice 4"},
		"metered in between":    {[]Change{begin, start, {Metered: atHour(2)}, {Metered: atHour(1)}, enters("a", 1, Failed, 3)}, "a alice 4"},
		"purged":                {[]Change{begin, start, purge}, "a alice 6"},
		"ended in an outage":    {[]Change{begin, start, late}, "a alice 2"},
		"unreachable and back":  {[]Change{begin, start, enters("a", 1, Unreachable, 2), enters("a", 1, Running, 9)}, "a alice 6"},
		"unreachable and lost":  {[]Change{begin, start, enters("a", 1, Unreachable, 2), enters("a", 1, Lost, 9)}, "a alice 2"},
		"several people":        {[]Change{begin, start, enters("a", 2, Starting, 1), enters("a", 3, Starting, 1)}, "a alice 20, a bob 50"},
		"a dispatch":            {[]Change{begin, enters("a/1", 1, Starting, 1)}, "a alice 20"},
		"older than the ledger": {[]Change{start, {Metered: atHour(10)}}, "a alice 2"},
		"first owner":           {[]Change{begin, start, purge, {Owner: new("one")}}, "a alice 6"},
		"another owner":         {[]Change{{Owner: new("one")}, begin, start, purge, {Owner: new("two")}}, ""},
	} {
		s := NewState().Apply(Change{Jobs: []*Job{trainer("a", ""), trainer("a/1", "a")}})
		restored := s
		for _, c := range tt.changes {
			s, restored = s.Apply(c), restore(t, restored.Apply(c))
		}
		if got, again := cpuHours(s), cpuHours(restored); got != tt.want || again != tt.want {
			t.Errorf("%s: got %q, and %q with a snapshot after each change; want %q", name, got, again, tt.want)
		}
	}
}

func restore(t *testing.T, s *State) *State {
	var c Change
	data, err := json.Marshal(s.Export())
	if err == nil {
		err = json.Unmarshal(data, &c)
	}
	if err != nil {
		t.Fatal(err)
	}
	return NewState().Apply(c)
}

func cpuHours(s *State) string {
	var all []string
	for _, p := range s.Ledger(atHour(11)).Sum(ledger.Query{Now: atHour(11)}).Periods {
		for _, r := range p.Rows {
			all = append(all, fmt.Sprint(r.Key.Job, " ", r.Key.Person, " ", r.Hours["cpus"]))
		}
	}
	return strings.Join(all, ", ")
}

func TestBudgetsCountTheCurrentMonth(t *testing.T) {
	t.Parallel()
	s := NewState().Apply(Change{Jobs: []*Job{trainer("a", "")}}).Apply(Change{Metered: atHour(0)}).Apply(enters("a", 1, Starting, 1))
	july := time.Date(2030, 7, 1, 0, 0, 0, 0, time.UTC)
	for now, want := range map[time.Time]Budget{
		atHour(11):              {"ml", "cpus", 50, 30, july},
		july.Add(-time.Second):  {"ml", "cpus", 50, 0, july},
		july.Add(3 * time.Hour): {"ml", "cpus", 50, 44, july.AddDate(0, 1, 0)},
	} {
		if got := restore(t, s).Budgets("ml", map[string]float64{"cpus": 50}, now); len(got) != 1 || got[0] != want {
			t.Errorf("at %v: got %v, want %v", now, got, want)
		}
	}
}
