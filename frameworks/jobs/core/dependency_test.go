package core

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// processOf returns the task of a job's first instance.
func (w *world) processOf(name string) *process {
	w.Helper()
	instances := w.state.Instances(name)
	if len(instances) == 0 {
		w.Fatalf("%s has no instances", name)
	}
	return w.tasks[instances[0].ID]
}

func TestFailuresDuringAnotherJobsPullDoNotCount(t *testing.T) {
	for _, policy := range []string{"", `restart { when = "failure"; retries = 2 }`} {
		w := newWorld(t, "r")
		w.submit("%s", service("shop/app", 1, "v1", "", "")+service("shop/proxy", 1, "false", "", policy)+
			service("other/web", 1, "false", "", ""))
		w.pass(1)
		pulling := w.processOf("shop/app")
		pulling.away = true
		w.pass(200)
		w.equal(w.state.Job("shop/proxy").Deployment.Phase, "running")
		w.equal(w.state.Job("other/web").Deployment.Phase, "failed")

		pulling.away = false
		w.pass(45) // enough time, because the proxy's restart backoff was capped during the pull
		w.equal(w.state.Job("shop/proxy").Deployment.Phase, "failed")
	}
}

// startChain runs three jobs: db, then a migration that depends on db, then web, which waits for the migration to finish.
func startChain(t *testing.T) *world {
	t.Helper()
	w := newWorld(t, "r")
	w.submit("%s", service("db", 1, "db", "", "")+service("migrate", 1, "true", "", `type = "batch"; after = ["db"]`)+
		service("web", 1, "web", "", `after = ["migrate"]`))
	w.pass(30)
	return w
}

func TestJobsStopInReverseOrder(t *testing.T) {
	w := startChain(t)
	db, web := w.processOf("db"), w.processOf("web")
	web.away = true
	w.done(w.Submit(job.Submission{Stop: []string{"db", "migrate", "web"}, Purge: true}))
	w.restart()
	w.pass(5)
	w.equal(web.killed, "true")
	w.equal(db.killed, "false")
	w.equal(w.state.Job("db").Waiting, "it stops after web")

	web.away = false
	w.pass(2)
	w.equal(len(w.state.Jobs()), "0")
}

func TestStopDoesNotWaitForever(t *testing.T) {
	w := startChain(t)
	db := w.processOf("db")
	w.processOf("web").away = true
	w.done(w.Submit(job.Submission{Stop: []string{"db", "migrate", "web"}}))
	w.pass(35)
	w.equal(db.killed, "true")

	w = startChain(t)
	db = w.processOf("db")
	w.done(w.Submit(job.Submission{Stop: []string{"db"}})) // the jobs that depend on db aren't stopping, so db doesn't wait for them
	w.equal(db.killed, "true")
}

func TestRestartWithDependency(t *testing.T) {
	w := newWorld(t, "r")
	dependents := service("app", 1, "app", "", `after = ["db"]; dependency "db" { restart = true }`) +
		service("proxy", 1, "proxy", "", `after_start = ["app"]; dependency "app" { restart = true }`) +
		service("bystander", 1, "bystander", "", `after = ["db"]`)
	launchesOf := func(jobs string) int {
		before := w.launches
		w.submit("%s", jobs)
		w.pass(40)
		return w.launches - before
	}
	w.equal(launchesOf(service("db", 1, "v1", "", "")+dependents), "4")
	w.equal(launchesOf(service("db", 1, "v1", "", "")+dependents), "0")
	w.equal(launchesOf(service("db", 1, "v2", "", "")+dependents), "3")
	w.equal(launchesOf(service("db", 1, "v3", "", "")), "3")
	w.equal(w.state.Job("proxy").Current().Reason, "restarted with app")
	w.equal(launchesOf(service("db", 2, "v3", "", "")), "1")

	launchesOf(service("db", 2, "false", "", "") + dependents)
	w.contains(w.state.Job("app").Waiting, "was rolled back")
	launchesOf(service("db", 2, "v3", "", "") + dependents)
	w.equal(w.state.Job("app").Deployment.Phase, "succeeded")
}

func TestOptionalDependency(t *testing.T) {
	w := newWorld(t, "r")
	w.submit("%s", service("crashing", 1, "false", "", "")+service("sick", 1, "sick", `health { command = "check"; failures = 1000 }`, "")+
		service("needs", 1, "v1", "", `after = ["crashing"]`)+
		service("likes", 1, "v1", "", `after = ["crashing"]; dependency "crashing" { optional = true }`)+
		service("patient", 1, "v1", "", `after = ["sick"]; dependency "sick" { optional = true; timeout = "1m" }`))
	w.pass(50)
	w.equal(w.state.Job("needs").Waiting, "it comes after crashing, which has failed")
	w.equal(w.state.Job("likes").Deployment.Phase, "succeeded")
	w.equal(w.state.Job("patient").Waiting, "it comes after sick")
	w.pass(25)
	w.equal(w.state.Job("patient").Deployment.Phase, "succeeded")
}

func TestDependencyMustBeAPredecessor(t *testing.T) {
	s := job.Spec{Name: "web", Task: job.Task{Command: "true"}, Dependencies: []job.Dependency{{Job: "db", Timeout: "soon"}}}
	w := newWorld(t)
	err := s.Normalize()
	w.contains(err, "must be in after or after_start")
	w.contains(err, "timeout needs optional")
	w.contains(err, "must be a duration")
}
