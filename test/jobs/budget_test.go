//go:build linux

package jobs

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// startBudgetedSite starts a cluster with the budget policy from examples/budget. Team "ml" has a budget of about two
// CPU-seconds, and team "shop" has no limit.
func startBudgetedSite(t *testing.T) governedSite {
	s := governedSite{sharedSite: startSharedSiteWith(t, cluster.Site{Allocator: `config {
		record_usage          = true
		usage_policy_interval = "1s"
		prices                = { cpus = 3600 }
		currency              = "USD"
	}`})}
	example, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "examples", "budget", "budget.rego"))
	must(t, err)
	cluster.Write(t, s.Site.Policies, "budget.rego", string(example))
	cluster.Write(t, s.Site.Policies, "budgets.json", `{"budgets": {"ml": {"cpus": 0.0005}}}`)
	s.jobs = s.join("")
	says(t, s.apply(`
		team "shop" { members = ["alice"] }
		team "ml" { members = ["bob"] }`, "--yes"), 0, "Applied")
	s.jobs.AwaitLog("msg=subscribed team=shop")
	return s
}

func TestBudgetAndUsageOfTwoTeams(t *testing.T) {
	t.Parallel()
	const spent = "role ml has spent this month's budget"
	s := startBudgetedSite(t)
	s.runSleeper("alice", "site")
	says(t, s.as("bob", "job", "run", s.file("train", `command = "exec sleep 1000"; cpus = 1`)), 0)
	late := s.file("late", `command = "exec sleep 1000"`)
	cluster.Eventually(t, "the budget is spent", func() error {
		if r := s.as("bob", "job", "plan", late); !strings.Contains(r.Stdout+r.Stderr, spent) {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	says(t, s.as("bob", "job", "run", late), 1, spent)
	says(t, s.as("bob", "job", "scale", "train", "2", "--detach"), 0)
	s.userOf("bob").await("train", "the new instance is denied", func(status api.Status) bool {
		return status.LastFailure != nil && strings.Contains(status.LastFailure.Message, spent)
	})
	if r := s.as("operator", "run", "--role", "ml/sub", "--", "true"); r.Status == 0 || !strings.Contains(r.Stdout+r.Stderr, spent) {
		t.Errorf("another framework in a subrole: %s", r)
	}
	s.runSleeper("alice", "payroll")
	if running := s.tasks("bob"); len(running) != 1 {
		t.Errorf("the team has the tasks %q, want only its first one", running)
	}
	t.Log(says(t, s.as("bob", "job", "status", "train"), 0, spent))
	checkUsageReports(t, s)
}

func checkUsageReports(t *testing.T, s governedSite) {
	t.Log(says(t, s.as("operator", "usage"), 0, "ROLE", "COST USD", "\nml ", "\nshop ", "(total)"))
	t.Log(says(t, s.as("operator", "usage", "--by", "job", "--step", "1d"), 0, "START", "COST USD", "train", "payroll"))
	for _, by := range []string{"principal", "framework", "job", "person"} {
		if own := says(t, s.as("alice", "usage", "--by", by), 0, "shop"); strings.Contains(own, "train") || strings.Contains(own, "bob") {
			t.Errorf("by %s, another team's member sees %s", by, own)
		}
	}
	says(t, s.as("bob", "job", "stop", "train"), 0)
	var report struct {
		Records []struct {
			Role string
			Cost float64
		}
	}
	must(t, json.Unmarshal([]byte(says(t, s.as("operator", "usage", "-o", "json"), 0)), &report))
	lines, err := csv.NewReader(strings.NewReader(says(t, s.as("bob", "usage", "--by", "person", "-o", "csv"), 0))).ReadAll()
	must(t, err)
	if len(lines) != 2 || strings.Join(lines[0], ",") != "start,end,team,person,cpus_hours,gpus_hours,mem_hours,disk_hours,cost,currency" || lines[1][3] != "bob" {
		t.Fatalf("got the lines %q", lines)
	}
	// At a price of 1 per CPU-second, team ml's budget is worth 1.8. The two reported costs can differ a little, because the job
	// scheduler also counts launches that were denied.
	if cost, _ := strconv.ParseFloat(lines[1][8], 64); report.Records[0].Role != "ml" || cost < 1.8 || math.Abs(report.Records[0].Cost-cost) > 2 {
		t.Errorf("the job scheduler's cost is %v, and the masters have %+v", cost, report.Records)
	}
}

func TestUsageCommandExplainsProblems(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Start()
	says(t, c.Mezzo("usage"), 1, "doesn't record usage", "docs/usage.md")
	for flag, want := range map[string]string{
		"--by=team": "--by must be", "--since=soon": "--since must be", "--since=": "--since must be", "--until=40d": "must be before --until",
		"--step=5m": "--step must be", "--output=xml": "json or csv", "--team=ml": "--team needs",
	} {
		says(t, c.Mezzo("usage", flag), 2, want)
	}
}
