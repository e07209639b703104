//go:build linux

package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// jobScene is a cluster with a job scheduler.
type jobScene struct {
	*cluster.Cluster
	scheduler *cluster.Jobs
}

const (
	// never is a task that no agent has room for.
	never = `"task": {"command": "true", "cpus": 64, "mem": 2048}`
	// shopWeb is a job whose format arguments are a count, an update strategy and a color.
	shopWeb = `{"name": "shop/web", "count": %d, "update": {"strategy": %q, "healthy_for": "0s", "drain": "0s", "max_surge": 3}, "task": {
		"command": "echo $COLOR is up; exec sleep 100000", "cpus": 0.1, "mem": 32, "env": {"COLOR": %q}, "secret": [{"name": "db", "env": "DB"}]}}`
	secretValue, secretInBase64 = "hunter2-hunter2", "aHVudGVyMi1odW50ZXIy"
)

// post sends a request to a scheduler, and retries until the scheduler is ready to accept changes.
func post(t *testing.T, s *cluster.Jobs, path, body string, header ...string) {
	t.Helper()
	cluster.Eventually(t, "the scheduler takes a change", func() error {
		r := cluster.Ask(t, http.MethodPost, s.Address, path, "application/json", []byte(body), header...)
		if r.Status == http.StatusServiceUnavailable {
			return fmt.Errorf("%s", r.Body)
		}
		if r.Status != http.StatusOK {
			t.Fatalf("%s: %d %s", path, r.Status, r.Body)
		}
		return nil
	})
}

func (s *jobScene) submit(p *page, jobs ...string) {
	p.t.Helper()
	post(p.t, s.scheduler, "/v1/jobs", `{"jobs": [`+strings.Join(jobs, ",")+`]}`)
}

// inspect checks a page in dark mode and on a phone screen. It also takes screenshots if the test flags ask for them.
func (p *page) inspect(name string) {
	p.t.Helper()
	defer p.use(desktop)
	for _, s := range []screen{dark, phone} {
		p.use(s)
		p.check()
	}
	p.photograph(name)
}

// agree confirms the open dialog.
func (p *page) agree() {
	p.t.Helper()
	p.until("(e => !e.disabled && (e.click(), true))(document.querySelector('dialog[open] .danger'))")
}

// The subtests share a scheduler and a browser tab, and each one starts where the previous one left off.
func TestJobPages(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true, NoIsolator: true, Agent: `hostname = "node-1"`, Resources: "cpus:8;mem:8192;disk:10000"})
	s := &jobScene{c, c.StartJobs()}
	p := startBrowser(t).open(t, "http://"+s.scheduler.Address)
	p.run("empty", s.empty)
	p.run("service", s.service)
	p.run("links", s.links)
	p.run("scale and restart", s.scaleAndRestart)
	p.run("promote and roll back", s.promoteAndRollBack)
	p.run("changes of others", s.changesOfOthers)
	p.run("queue", s.queue)
	p.run("batch", s.batch)
	p.run("arrays and dispatches", s.arrays)
	p.run("image", s.image)
	p.run("autoscale", s.autoscale)
	p.run("markup", s.markup)
	p.run("many jobs", s.manyJobs)
	p.run("restarts", s.restarts)
}

func (s *jobScene) empty(p *page) {
	p.visit("/", "Team default", "No jobs yet")
	p.inspect("jobs-empty")
	p.visit("/deployments", "All services are deployed")
	p.visit("/queue", "No job waits for room")
	for _, name := range []string{"nothing", "..", "%3Cb%3E%2F%3F"} {
		p.visit("/jobs/"+name, "No such job")
	}
}

func (s *jobScene) service(p *page) {
	p.visit("/jobs", "No jobs yet")
	post(p.t, s.scheduler, "/v1/jobs", fmt.Sprintf(`{"secrets": {"db": %q}}`, secretInBase64))
	s.submit(p, fmt.Sprintf(shopWeb, 2, "rolling", "red"))
	p.shows("shop/web Running service 2 of 2 ready 1")
	p.click("shop/web")
	p.shows("Secrets db")
	p.eval("window.before = true", nil)
	p.do("Page.reload", fields{})
	p.until("!window.before && location.search + location.hash === '?team=default#/jobs/shop%%2Fweb'")
	p.shows("2 of 2 ready", "Command echo $COLOR is up", "0.1 CPUs · 32 MB", "2 instances")
	p.inspect("job")
}

func (s *jobScene) links(p *page) {
	p.click("Logs")
	p.shows("red is up")
	p.click("Summary")
	p.shows("Command echo $COLOR is up; exec sleep 100000", "Launched by jobs-default")
	p.hides(secretValue)
	p.inspect("job-task")
	p.click("Job" + s.scheduler.Address)
	p.until("document.title === 'shop/web · Mezzo'")
	p.click("Frameworks")
	p.click("jobs-default")
	p.shows("jobs-default Active")
	p.photograph("job-framework")
	p.click("Jobs" + s.scheduler.Address)
	p.shows("shop/web Running")
	p.click("Agents") // the master now has the scheduler's pages in its menu
	p.shows("node-1")
	p.click("Deployments")
	p.shows("All services are deployed")
	p.visit("/jobs?task=gone.abc-1", "The task's job no longer exists")
}

func (s *jobScene) scaleAndRestart(p *page) {
	p.visit("/jobs/shop%2Fweb", "2 of 2 ready")
	p.click("Scale")
	for count, refusal := range map[string]string{" ": "Enter a whole number", "999999": "count must be between"} {
		p.fill("dialog input", count)
		p.agree()
		p.shows(refusal)
	}
	p.inspect("job-scale")
	p.fill("dialog input", "3")
	p.press("Enter")
	p.hides("Scale shop/web?")
	p.shows("Running Service, version 2.", "3 of 3 ready")
	p.click("Restart")
	p.shows("This replaces 3 instances")
	p.click("Cancel")
	var first string
	p.eval("document.querySelector('td').innerText", &first)
	p.confirm("Restart")
	p.shows("Running Service, version 3.")
	p.until("document.querySelector('td').innerText !== %q", first)
	p.click("Ended")
	p.shows(first + " Stopped")
}

func (s *jobScene) promoteAndRollBack(p *page) {
	p.visit("/deployments", "All services are deployed")
	s.submit(p, fmt.Sprintf(shopWeb, 3, "canary", "green"))
	p.shows("shop/web On trial 1 of 3 ready 3 old still serving 3 4")
	p.inspect("deployments")
	p.click("shop/web")
	p.shows("Deployment of version 4", "Canary")
	p.inspect("job-canary")
	p.confirm("Promote")
	p.shows("Running Service, version 4.")
	post(p.t, s.scheduler, "/v1/jobs", `{"secrets": {"db": "b3RoZXI="}}`)
	p.shows("On trial Service, version 5.")
	p.click("Roll back")
	p.agree()
	p.shows("It gets the old value of the secret db.")
	p.click("Close")
	p.shows("Running Service, version 6.")
	p.click("Versions")
	p.shows("Version 6 Current Stable Back to version 4", `secret "db": another value`, `task.env.COLOR "red" → "green"`, "count 2 → 3")
	p.inspect("job-versions")
	p.eval("document.querySelectorAll('summary').forEach(e => e.click())", nil)
	p.shows(`"COLOR": "red"`)
	p.hides(secretValue)
	p.hides(secretInBase64)
	p.click("Roll back to 1")
	p.shows("Secrets keep their current values")
	p.agree()
	p.shows("It gets the current value of the secret db.")
	p.check()
	p.click("Close")
	p.shows("Running Service, version 7.", "count 3 → 2")
}

// Somebody else submits a version while a dialog is open.
func (s *jobScene) changesOfOthers(p *page) {
	p.visit("/jobs/shop%2Fweb", "version 7.")
	for n, button := range []string{"Scale", "Promote", "Roll back", "Restart"} {
		p.click(button)
		s.submit(p, fmt.Sprintf(shopWeb, 2, "canary", button))
		p.shows(fmt.Sprintf("On trial Service, version %d.", 8+n))
		p.agree()
		p.shows(fmt.Sprintf("is at version %d, not %d", 8+n, 7+n))
		p.click("Cancel")
	}
}

func (s *jobScene) queue(p *page) {
	s.submit(p, `{"name": "nightly", "type": "batch", "preemptible": true, `+never+`}`,
		`{"name": "train/large", "type": "batch", "count": 2, "gang": true, "priority": 10, "task": {"command": "true", "cpus": 4, "mem": 512}}`)
	p.visit("/queue", "default 1 train/large 10 2 × 4 CPUs · 512 MB gang", "2 nightly 0 1 × 64 CPUs · 2 GB preemptible")
	p.until("[...document.querySelectorAll('td.prose')].every(e => e.innerText)")
	p.inspect("queue")
	p.click("train/large")
	p.shows("Number 1 in the queue:", "Priority 10")
	p.inspect("job-queued")
	post(p.t, s.scheduler, "/v1/jobs", `{"stop": ["train/large", "nightly"]}`)
	p.visit("/queue", "No job waits for room")
}

func (s *jobScene) batch(p *page) {
	const small = `"cpus": 0.1, "mem": 32`
	s.submit(p, `{"name": "report", "type": "batch", "count": 2, "task": {"args": ["/bin/echo", "two words"], `+small+`}}`,
		`{"name": "backup", "type": "batch", "cron": {"schedule": "0 0 29 2 *"}, "task": {"command": "exit 3", `+small+`}}`)
	p.visit("/jobs/report", "2 of 2 done", `Command /bin/echo "two words"`)
	p.confirm("Run now")
	p.shows("Succeeded Batch job, version 2.", "Run 2")
	p.click("Runs")
	p.shows("2 Succeeded 2 of 2 done", "2 runs")
	p.inspect("job-runs")
	p.visit("/jobs/backup", "Scheduled", "Next run")
	p.confirm("Run now")
	p.shows("Run 1 failed:")
	p.inspect("job-failed")
	p.visit("/jobs?state=failed", "backup Failed", "1 job")
}

func (s *jobScene) arrays(p *page) {
	s.submit(p, `{"name": "render", "type": "batch", "count": 100000, "max_parallel": 2, "task": {"cpus": 0.1, "mem": 32,
		"command": "case $MEZZO_INDEX in 1) exit 1;; 0|2|3) ;; *) exec sleep 100000;; esac"}}`,
		`{"name": "encode", "type": "batch", "parameter": [{"name": "INPUT"}], "task": {"command": "true", "cpus": 0.1, "mem": 32}}`)
	p.visit("/jobs/render", "3 of 100,000 done", "Failed indexes 1", "At once 2 instances")
	p.inspect("job-array")
	post(p.t, s.scheduler, "/v1/dispatch/encode", `{"id": "a", "parameters": {"INPUT": "a.mov"}}`)
	p.visit("/jobs/encode", "encode Parameterized", "Parameters INPUT")
	p.hides("Run now")
	p.photograph("job-parameterized")
	p.click("Show those jobs")
	p.click("encode/dispatch-a")
	p.shows("Succeeded", "Dispatched from encode", "INPUT=a.mov")
}

// The pages show a task's image and arguments even if the image can't be pulled.
func (s *jobScene) image(p *page) {
	registry := httptest.NewServer(http.NotFoundHandler())
	defer registry.Close()
	image := registry.Listener.Addr().String() + "/tools:1"
	s.submit(p, fmt.Sprintf(`{"name": "tools", "type": "batch", "task": {"image": %q, "args": ["lint", "a b"], "cpus": 0.1, "mem": 32}}`, image))
	p.visit("/jobs/tools", "Image "+image, "1 instance")
	p.until("(document.querySelector('td a').click(), true)")
	p.shows("Launched by", "Image "+image, `Arguments lint "a b"`)
	post(p.t, s.scheduler, "/v1/jobs", `{"stop": ["tools"], "purge": true}`)
	p.click("Job" + s.scheduler.Address)
	p.shows("Team default")
}

func (s *jobScene) autoscale(p *page) {
	s.submit(p, `{"name": "api", "autoscale": {"max": 5, "cpu": 9000, "down_after": "1h"}, "update": {"healthy_for": "0s"},
		"task": {"command": "exec sleep 100000", "cpus": 0.1, "mem": 32}}`)
	p.visit("/jobs/api", "1 to 5 instances", "1 of 1 ready")
	p.click("Scale")
	p.fill("dialog input", "2")
	p.agree()
	p.hides("Scale api?")
	p.shows("2 of 2 ready", "version 1.")
	p.inspect("job-autoscale")
	p.visit("/jobs", "api Running")
	p.inspect("jobs")
}

func (s *jobScene) markup(p *page) {
	const evil = `<img src=x onerror="throw 1">`
	long, _ := json.Marshal(evil + strings.Repeat("W", 10_000))
	name := strings.Repeat("w", 60) + "/" + strings.Repeat("w", 60)
	s.submit(p, fmt.Sprintf(`{"name": %q, %s}`, name, never))
	s.submit(p, fmt.Sprintf(`{"name": %q, "meta": {%[2]s: "a -> b"}, "constraint": [{"attribute": "rack", "is": %[3]q}], "task": {"command": %[2]s}}`, name, long, evil))
	p.use(phone)
	defer p.use(desktop)
	own := "/jobs/" + strings.Replace(name, "/", "%2F", 1)
	for path, text := range map[string]string{"/jobs": name, "/deployments": name, own: "Command " + evil, own + "/versions": "meta." + evil} {
		p.visit(path, text)
		p.until(`!document.querySelector('main img') && document.documentElement.scrollWidth <= innerWidth && %s.length < 5000`, pageText)
	}
	p.visit(own)
	p.photograph("job-markup")
}

func (s *jobScene) manyJobs(p *page) {
	var all []string
	for n := range 1000 {
		all = append(all, fmt.Sprintf(`{"name": "many/job-%03d", "count": 0, "task": {"command": "true"}}`, n))
	}
	s.submit(p, all...)
	p.visit("/jobs?q=many/", "1–50 of 1,000 jobs")
	p.click("Next")
	p.shows("many/job-050", "51–100 of")
	p.photograph("jobs-many")
	p.visit("/jobs?q=many/&page=999", "many/job-999")
	p.fill("[type=search]", "-777")
	p.shows("many/job-777", "1 job")
}

func (s *jobScene) restarts(p *page) {
	p.visit("/jobs/api", "2 of 2 ready")
	s.scheduler.End(syscall.SIGTERM)
	p.shows("This page may be out of date", "2 of 2 ready")
	p.photograph("job-lost")
	s.scheduler.Start()
	p.hides("This page may be out of date")
	s.Master.Kill()
	s.Master.Start()
	s.Wait()
	p.click("Logs")
	p.shows("Launched by")
	p.click("Summary")
	p.shows("Command exec sleep 100000")
}
