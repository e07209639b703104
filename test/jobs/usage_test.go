//go:build linux

package jobs

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// cpuSeconds returns the CPU-seconds that a job has used, and the end of the period that the report covers.
func (u *user) cpuSeconds(name string) (used float64, until time.Time) {
	u.t.Helper()
	var report job.UsageReport
	must(u.t, u.client.Get(u.t.Context(), "/v1/usage?step=1h", &report))
	for _, r := range report.Records {
		if r.Job == name {
			used += r.Hours["cpus"] * 3600
		}
	}
	return used, report.Until
}

// The test compares the scheduler's usage figures with the master's record of when the tasks ran.
func TestJobUsageSurvivesFailovers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Start()
	all := startGroup(c, 3, rootTeam)
	u := newUser(t, leader.Login{}, all...)
	u.leader()
	says(t, u.run("a", `count = 2;  task {;  command = "exec sleep 1000";  cpus = 1;  };  `+quick), 0)
	instances := u.serving("a", 2).Instances
	for round := range 10 {
		says(t, u.run(fmt.Sprint("idle", round), "count = 0;  "+sleeper), 0) // make sure that the leader is working before it's killed
		n := u.leader()
		all[n].Kill()
		all[n].Start()
	}
	u.leader()
	says(t, u.mezzo("job", "stop", "--purge", "a"), 0)
	var want float64
	cluster.Eventually(t, "both tasks have ended", func() (err error) {
		want, err = taskSeconds(c, 2)
		return err
	})
	cluster.Eventually(t, "the job is purged", func() error {
		var list []api.Status
		if err := u.client.Get(t.Context(), "/v1/jobs", &list); err != nil || len(list) > 10 {
			return fmt.Errorf("%v: %v", list, err)
		}
		return nil
	})
	most := (time.Since(instances[0].Launched) + time.Since(instances[1].Launched)).Seconds()
	got, _ := u.cpuSeconds("a")
	t.Logf("recorded %.2f CPU-seconds; the tasks ran for %.2f s", got, want)
	if got < want || got > most { // the scheduler also counts the time of the launch
		t.Errorf("recorded %.2f CPU-seconds, want between %.2f and %.2f", got, want, most)
	}

	backup, restored := filepath.Join(t.TempDir(), "backup"), c.NewJobs(rootTeam)
	says(t, u.mezzo("job", "scheduler", "backup", backup), 0)
	for _, s := range all {
		s.Kill()
	}
	says(t, u.mezzo("job", "scheduler", "restore", restored.Config, backup), 0)
	restored.Start()
	restored.AwaitLog("msg=subscribed")
	if again, _ := newUser(t, leader.Login{}, restored).cpuSeconds("a"); math.Abs(again-got) > 1e-6 {
		t.Errorf("the backup has %v CPU-seconds, want %v", again, got)
	}
}

// taskSeconds adds up each task's time from its first to its last status. It fails unless there are n tasks and all have ended.
func taskSeconds(c *cluster.Cluster, n int) (seconds float64, _ error) {
	var listed struct {
		Tasks []struct {
			State    string
			Statuses []struct{ Timestamp float64 }
		}
	}
	if err := cluster.GetJSON(c.Address, "/tasks", &listed); err != nil || len(listed.Tasks) != n {
		return 0, errors.Join(err, fmt.Errorf("the tasks are %+v", listed))
	}
	for _, task := range listed.Tasks {
		if task.State != "TASK_KILLED" && task.State != "TASK_FINISHED" {
			return 0, fmt.Errorf("a task is in %s", task.State)
		}
		seconds += task.Statuses[len(task.Statuses)-1].Timestamp - task.Statuses[0].Timestamp
	}
	return seconds, nil
}

func TestJobUsageEndsDuringAnOutage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Start()
	s, dir := c.StartJobs(), t.TempDir()
	u := newUser(t, leader.Login{}, s)
	says(t, u.run("a", fmt.Sprintf(`type = "batch";  task {;  command = "until test -e %s/end; do sleep 0.1; done";  cpus = 1;  }`, dir), "--detach"), 0)
	launched := u.await("a", "running", func(s api.Status) bool { return len(s.Instances) == 1 && s.Instances[0].Phase == job.Running }).Instances[0].Launched
	if used, until := u.cpuSeconds("a"); math.Abs(used-until.Sub(launched).Seconds()) > 1e-3 {
		t.Errorf("an instance has run from %s to %s, and has used %v CPU-seconds", launched, until, used)
	}
	s.Kill()
	cluster.Write(t, dir, "end", "")
	cluster.Eventually(t, "the task has ended", func() error {
		_, err := taskSeconds(c, 1)
		return err
	})
	most := time.Since(launched).Seconds()
	s.Start()
	u.await("a", "its end", func(s api.Status) bool { return s.LastRun().Phase == job.Succeeded })
	if used, _ := u.cpuSeconds("a"); used <= 0 || used > most {
		t.Errorf("recorded %v CPU-seconds, but the task had ended after %v s", used, most)
	}
}

func TestPoliciesDecideWhoSeesJobUsage(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	s.runSleeper("alice", "payroll")
	s.runSleeper("ci", "site")
	s.runSleeper("bob", "train")
	says(t, s.as("alice", "job", "stop", "--purge", "payroll"), 0)
	s.await("alice", "GET /v1/jobs/payroll", "", http.StatusNotFound)
	s.addRules(`allow if { input.subject.principal == "auditor"; input.action == "view_job"; input.object.name == "site" }`)
	s.await("auditor", "GET /v1/jobs/site", "", http.StatusOK)
	for who, want := range map[string]string{
		"operator": "ml train bob, shop payroll alice, shop site ci",
		"alice":    "shop payroll alice, shop site ci",
		"vera":     "shop payroll alice, shop site ci",
		"ci":       "shop site ci",
		"auditor":  "shop site ci",
		"bob":      "ml train bob",
		"haproxy":  "",
	} {
		var report job.UsageReport
		r := cluster.Ask(t, http.MethodGet, s.jobs.Address, "/v1/usage", "", nil, loginOf(who).Header()...)
		must(t, json.Unmarshal([]byte(r.Body), &report))
		var got []string
		for _, r := range report.Records {
			got = append(got, r.Team+" "+r.Job+" "+r.Person)
		}
		if slices.Sort(got); strings.Join(got, ", ") != want {
			t.Errorf("%s sees %q, want %q", who, got, want)
		}
	}
	if body := s.expect("operator", "GET /v1/usage", "", http.StatusOK, "payroll"); strings.Contains(body, "train") {
		t.Errorf("the usage of the team shop is %s", body)
	}
	s.expect("bob", "GET /v1/usage", "", http.StatusForbidden, "isn't a member")
	s.expect("alice", "GET /v1/usage?since=30d", "", http.StatusBadRequest, "since must be a time such as")
	s.expect("alice", "GET /v1/usage?step=-1h", "", http.StatusBadRequest, "step must be a duration")
	s.expect("alice", "GET /v1/usage?since=2030-01-02T00:00:00Z&until=2030-01-01T00:00:00Z", "", http.StatusBadRequest, "since must be before until")
}
