//go:build linux

package web

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

var (
	member = cluster.Login{Principal: "alice", Secret: "two"}
	viewer = cluster.Login{Principal: "vera", Secret: "three"}
)

const (
	shopTeam = `admins = ["operator"]
team "shop" {
  members = ["alice"]
  viewers = ["vera"]
  hosts   = ["shop.example.com"]
}`
	// shopJob is a job whose format arguments are a name, a command and extra settings.
	shopJob = `job %q {
  task {
    command = %q
    cpus    = 0.2
    mem     = 64
    port "http" {}
    secret "db" { env = "DB" }
    ready { command = "test -e ready" }
  }
  update {
    healthy_for = "0s"
    drain       = "0s"
  }
  %s
}
`
	serve = "echo $MEZZO_JOB is up; touch ready; while :; do head -c 300000 /dev/zero | cksum >/dev/null; sleep 0.3; done"
	// routed has no instances, because they would need the "cluster" network.
	routed = "count = 0\nroute { host = \"shop.example.com\" }"
)

// listedScene is a cluster as `mezzo cluster init` sets it up: with TLS, shared teams, and a list of job schedulers.
type listedScene struct {
	*cluster.Cluster
	scheduler *cluster.Jobs
}

func newListedScene(t *testing.T) *listedScene { return newListedSceneWith(t, nil) }

func newListedSceneWith(t *testing.T, isolators func(*cluster.Cluster) string, changes ...func(*cluster.Site)) *listedScene {
	dir := t.TempDir()
	key := filepath.Join(dir, "cluster.key")
	must(t, os.WriteFile(key, []byte(strings.Repeat("5a", 32)), 0o600))
	credentials := cluster.Write(t, dir, "credentials", `{"credentials": [{"principal": "operator", "secret": "one"},
		{"principal": "alice", "secret": "two"}, {"principal": "vera", "secret": "three"}]}`)
	site := cluster.Site{
		TLS: true, SharedPolicies: true, Operator: operator, Agent: `hostname = "node-1"`, Allocator: priced, Isolators: isolators,
		Master: fmt.Sprintf("authentication \"basic\" { credentials_file = %q }\nauthentication \"shared\" { scheduler_key_file = %q }", credentials, key),
	}
	for _, change := range changes {
		change(&site)
	}
	s := &listedScene{Cluster: cluster.Start(t, site)}
	raft, certificates := cluster.FreeAddress(t), filepath.Join(s.Dir, "tls", "here")
	s.scheduler = s.NewJobs(fmt.Sprintf(`cluster_key_file = %q
raft_key_file = %[1]q
raft_listen = %q
cert_file = "%[3]s/cert.pem"
key_file = "%[3]s/key.pem"
ca_file = "%[3]s/ca.pem"`, key, raft, certificates))
	s.succeed(s.Mezzo("team", "apply", "--yes", cluster.Write(t, dir, "teams.hcl", shopTeam)))
	must(t, os.Mkdir(s.scheduler.DataDir, 0o700))
	cluster.Write(t, s.scheduler.DataDir, team.FounderFile, "")
	// Nothing listens at the first address, so the master has to try the next.
	s.list(certificates, team.Address{Raft: raft, API: cluster.FreeAddress(t)}, team.Address{Raft: raft, API: s.scheduler.Address})
	s.scheduler.Start()
	s.scheduler.AwaitLog("msg=subscribed")
	return s
}

func (s *listedScene) list(certificates string, all ...team.Address) {
	ca, err := os.ReadFile(filepath.Join(certificates, "ca.pem"))
	must(s.T, err)
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(ca)
	masters, err := leader.New(leader.Config{Masters: []string{s.Address}, Principal: operator.Principal, Secret: operator.Secret, TLS: trust})
	must(s.T, err)
	must(s.T, replica.Edit(s.T.Context(), replica.Client{Masters: masters}, replica.Schedulers, document.Masters, "", func(d *team.Schedulers) error {
		d.Schedulers = all
		return nil
	}))
}

func (s *listedScene) succeed(r cluster.Result) {
	s.T.Helper()
	if r.Status != 0 {
		s.T.Fatal(r)
	}
}

// submit sends a request to the scheduler through the master, as a page does.
func (s *listedScene) submit(t *testing.T, body string) {
	t.Helper()
	cluster.Eventually(t, "the scheduler takes a change", func() error {
		if r := cluster.Ask(t, http.MethodPost, s.Address, "/ui/jobs/v1/jobs", "application/json", []byte(body), member.Header()...); r.Status != http.StatusOK {
			return fmt.Errorf("%d %s", r.Status, r.Body)
		}
		return nil
	})
}

func (s *listedScene) run(file string) {
	s.T.Helper()
	s.succeed(s.MezzoAs(member, "job", "--scheduler", s.scheduler.Address, "run", "--detach", cluster.Write(s.T, s.T.TempDir(), "jobs.hcl", file)))
}

// The browser knows the scheduler and the master by different names, as if they were on two machines.
func TestOneUI(t *testing.T) {
	t.Parallel()
	s := newListedScene(t)
	s.submit(t, fmt.Sprintf(`{"secrets": {"db": %q}}`, secretInBase64))
	s.run(fmt.Sprintf(shopJob, "store/web", serve, "count = 2") + fmt.Sprintf(shopJob, "store/worker", serve, "") + fmt.Sprintf(shopJob, "tools", serve, routed))
	p := startBrowser(t).open(t, "https://"+strings.Replace(s.scheduler.Address, "127.0.0.1", otherHost, 1)+"/#/jobs/store%2Fweb")
	p.run("sign in once", s.signInOnce)
	p.run("usage, routes and file", s.jobPage)
	p.run("recorded usage", s.recordedUsage)
	p.run("failures", s.failures)
	p.run("queue", s.queue)
	p.run("a viewer", s.viewer)
	p.run("stop", s.stop)
	t.Run("strangers", s.strangers)
	p.run("no scheduler", func(p *page) {
		s.scheduler.End(syscall.SIGTERM)
		p.shows("This page may be out of date", "doesn't answer")
		p.click("Tasks")
		p.hides("This page may be out of date")
	})
}

func (s *listedScene) signInOnce(p *page) {
	p.signIn(member)
	p.shows("store/web Running", "Team shop", "2 of 2 ready")
	p.until("location.href === %q", "https://"+s.Address+"/?team=shop#/jobs/store%2Fweb")
	p.eval("window.before = true", nil)
	p.click("Logs")
	p.shows("is up", "All instances")
	p.inspect("one-logs")
	p.click("All instances")
	p.until("document.querySelector('.log')?.textContent.match(/version 1 \\| store.web is up/g).length === 2")
	p.fill("[name=grep]", "is down")
	p.click("Search")
	p.shows("No agent has such lines")
	p.fill("[name=grep]", "(")
	p.click("Search")
	p.shows("missing closing )")
	p.click("Summary")
	p.shows("2 of 2 ready")
	p.click("Terminal")
	p.click("Open a shell")
	p.until("document.activeElement.matches('.xterm textarea')")
	p.do("Input.insertText", fields{"text": "echo $((6 * 7))th answer"})
	p.press("Enter")
	p.shows("42th answer")
	p.click("Job store/web")
	p.until("window.before && document.title === 'store/web · Mezzo'")
}

func (s *listedScene) jobPage(p *page) {
	p.visit("/jobs/tools", "http://shop.example.com/ Not served http 0 None")
	p.inspect("one-routes")
	p.visit("/jobs/store%2Fweb", "of 0.4 allocated", "of 128 MB allocated")
	p.until(`[...document.querySelectorAll('.tiles strong')].filter(e => parseFloat(e.innerText) > 0).length === 2`)
	p.inspect("one-job")
	p.click("File")
	p.shows(`job "store/web" {`, `secret "db"`)
	p.hides(secretValue)
	p.hides(secretInBase64)
	p.inspect("one-file")
	var file string
	p.eval("document.querySelector('.source').textContent", &file)
	s.run(file)
	if r := cluster.Ask(p.t, http.MethodGet, s.Address, "/ui/jobs/v1/jobs/store/web?brief", "", nil, member.Header()...); !strings.Contains(r.Body, `"version":1,"reason"`) {
		p.t.Errorf("running the page's file has changed the job: %s", r.Body)
	}
}

func (s *listedScene) failures(p *page) {
	mail := strings.Replace(fmt.Sprintf(shopJob, "store/mail", "exit 3", ""), "update {", "update {\nauto_rollback = false", 1)
	s.run(fmt.Sprintf(shopJob, "store/worker", "exec sleep 1000", "") + mail)
	p.visit("/jobs", "tools Idle", "store/ Group of 3 jobs", "1 old still serving", "status 3")
	p.inspect("one-jobs")
	p.use(phone)
	defer p.use(desktop)
	p.shows("status 3", "1 old serving")
}

func (s *listedScene) viewer(p *page) {
	p.visit("/jobs/store%2Fweb")
	p.click("Sign out")
	p.signIn(viewer)
	p.shows("Not allowed:", "stop job store/web")
	p.until("%s.disabled && %s.disabled && %s.disabled", control("Stop"), control("Scale"), control("Restart"))
	p.inspect("one-viewer")
	p.click("Sign out")
	p.signIn(member)
}

func (s *listedScene) stop(p *page) {
	p.click("Stop")
	p.shows("Stop store/web?", "This ends 2 instances")
	p.inspect("one-stop")
	p.agree()
	p.shows("store/web Stopped", "No active instances")
	p.until("%s && !%s", control("Start"), control("Stop"))
}

// The scheduler is down, so status 503 shows that the master has tried to pass a request on.
func TestMasterPassesOnOnlyRequestsWithCredentials(t *testing.T) {
	t.Parallel()
	s := newListedScene(t)
	cookie, _, _ := strings.Cut(cluster.Ask(t, http.MethodPost, s.Address, "/auth/session", "", nil, member.Header()...).Header.Get("Set-Cookie"), ";")
	s.scheduler.End(syscall.SIGTERM)
	cluster.Eventually(t, "a page's request is passed on", func() error {
		r := cluster.Ask(t, http.MethodGet, s.Address, "/ui/jobs/v1/jobs", "", nil, "Cookie", cookie, "X-Requested-With", "mezzo")
		if r.Status != http.StatusServiceUnavailable {
			return fmt.Errorf("got %d %s", r.Status, r.Body)
		}
		return nil
	})
	if r := cluster.Ask(t, http.MethodGet, s.Address, "/ui/jobs/v1/jobs", "", nil, "Cookie", cookie); r.Status != http.StatusUnauthorized {
		t.Errorf("a request with only a cookie gets %d %s", r.Status, r.Body)
	}
}

func (s *listedScene) strangers(t *testing.T) {
	for _, tt := range []struct {
		who    string
		header []string
		status int
	}{
		{"nobody", nil, http.StatusUnauthorized},
		{"a viewer", viewer.Header(), http.StatusForbidden},
		{"a page on another port", append(member.Header(), "Origin", "https://127.0.0.1:8443", "Sec-Fetch-Site", "same-site"), http.StatusForbidden},
	} {
		if r := cluster.Ask(t, http.MethodPost, s.Address, "/ui/jobs/v1/jobs", "application/json", []byte(`{"stop": ["tools"]}`), tt.header...); r.Status != tt.status {
			t.Errorf("%s gets %d %s, want %d", tt.who, r.Status, r.Body, tt.status)
		}
	}
}
