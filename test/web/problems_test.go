//go:build linux

package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const (
	twoTeams = `admins = ["operator"]
team "shop" { members = ["alice"] }
team "bank" { members = ["vera"] }`
	// fullVolume writes until its volume takes no more.
	fullVolume = `job "db" {
  task {
    command = "cat /dev/urandom >data/rows; sync data/rows; exec sleep 1000"
    volume "data" {
      name = "shop_db"
      size = "100MiB"
    }
  }
}`
	serviceDown = "services are down: web of team shop (0 of 1 ready)"
	volumeFull  = "team shop's volume shop_db on node-1: it's 100% full"
	pluginDown  = `on node-1: volume "local" is `
)

var monitor = cluster.Login{Principal: team.Metrics, Secret: team.Secret([]byte(strings.Repeat("5a", 32)), team.Metrics)}

// ownPlugins returns a folder of plugins from which a test can take one away.
func ownPlugins(t *testing.T) string {
	dir := t.TempDir()
	for _, name := range []string{"allocator-drf", "authorizer-opa", "isolator-cgroups", "volume-local"} {
		program, err := os.ReadFile(filepath.Join(cluster.Suite.Bin, name))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, name), program, 0o755))
	}
	return dir
}

// A service is down, a volume is full and a plugin has failed. `mezzo status`, the overview and the metric name the same problems.
func TestOneListOfProblems(t *testing.T) {
	t.Parallel()
	s := newListedSceneWith(t, func(c *cluster.Cluster) string { return c.Plugin("volume", "local", "") }, func(s *cluster.Site) {
		s.Plugins = ownPlugins(t)
	})
	s.succeed(s.Mezzo("team", "apply", "--yes", cluster.Write(t, t.TempDir(), "teams.hcl", twoTeams)))
	s.submit(t, fmt.Sprintf(`{"secrets": {"db": %q}}`, secretInBase64))
	web := cluster.Write(t, t.TempDir(), "web.hcl", fmt.Sprintf(shopJob, "web", "touch ready; exec sleep 1000", ""))
	s.succeed(s.MezzoAs(member, "job", "--scheduler", s.scheduler.Address, "run", web))
	p := startBrowser(t).open(t, "https://"+s.Address+"/#/overview")
	p.signIn(operator)
	p.shows("Nothing needs your attention")

	s.run(fullVolume)
	s.succeed(s.MezzoAs(member, "exec", "web", "--", "rm", "ready"))
	p.shows(serviceDown, volumeFull)
	repair := breakVolumePlugin(s.Cluster)
	s.reportForAdministrators("a port is blocked")
	s.agree(p, operator, monitor, serviceDown, volumeFull, pluginDown, "network: a port is blocked")
	p.hides("Nothing needs your attention")
	p.inspect("one-problems")
	if r := cluster.Ask(t, http.MethodGet, s.Address, "/ui/problems", "", nil, monitor.Header()...); strings.Contains(r.Body, "shop") {
		t.Errorf("the login of Prometheus gets more than metrics: %s", r.Body)
	}

	p.run("another team", func(p *page) {
		p.click("Sign out")
		p.signIn(viewer)
		s.agree(p, viewer, viewer, pluginDown)
	})
	p.run("a member", func(p *page) {
		p.click("Sign out")
		p.signIn(member)
		s.agree(p, member, member, serviceDown, volumeFull, pluginDown)
	})
	p.run("the plugin is back", func(p *page) {
		repair()
		p.hides(pluginDown)
		p.visit("/volumes", "shop_db Problem", "100% of") // only the plugin can measure it
	})
	p.run("a drained agent isn't idle", func(p *page) {
		p.visit("/overview", volumeFull)
		p.hides("Idle 0 ")
		s.succeed(s.Mezzo("agent", "drain", "node-1", "--now"))
		p.shows("Warning: on node-1: the agent is drain")
		p.until(`/^CPUs.* Offered 0 Idle 0 /.test(document.querySelector('.tile').innerText.replace(/\s+/g, ' '))`)
	})
	p.run("no scheduler", func(p *page) {
		s.scheduler.End(syscall.SIGTERM)
		p.shows("Problem: no job scheduler answers")
	})
}

// reportForAdministrators stores a problem as the network's plugin does.
func (s *listedScene) reportForAdministrators(problem string) {
	report, err := json.Marshal(clusternet.Report{Problems: []string{problem}})
	must(s.T, err)
	key := document.Key{Owner: clusternet.Name, Name: clusternet.ReportName}
	body, err := json.Marshal(replica.WriteRequest{Changes: []document.Change{{Key: key, Audience: document.Masters, Data: report}}})
	must(s.T, err)
	r := cluster.Ask(s.T, http.MethodPost, s.Address, replica.Path, "application/json", body, operator.Header()...)
	if r.Status != http.StatusOK {
		s.T.Fatal(r)
	}
}

// breakVolumePlugin kills the agent's volume plugin, and keeps it from starting again until repair is called.
func breakVolumePlugin(c *cluster.Cluster) (repair func()) {
	var plugins []struct {
		Kind string
		PID  int
	}
	path, program := "/agents/"+agentID(c)+"/plugins", filepath.Join(c.Site.Plugins, "volume-local")
	must(c.T, c.Get(path, &plugins))
	must(c.T, os.Rename(program, program+".hidden"))
	for _, p := range plugins {
		if p.Kind == "volume" {
			must(c.T, syscall.Kill(p.PID, syscall.SIGKILL))
		}
	}
	return func() {
		must(c.T, os.Rename(program+".hidden", program))
		cluster.Ask(c.T, http.MethodPost, c.Address, path+"/reload?kind=volume&name=local", "", nil, operator.Header()...)
	}
}

func agentID(c *cluster.Cluster) string {
	var agents cluster.Slaves
	must(c.T, c.Get("/slaves", &agents))
	return agents.Slaves[0].ID
}

var problemSeries = regexp.MustCompile(`(?m)^mezzo_cluster_problem\{text=(".*"),topic=".*"\} 1$`)

// agree waits until a person's command and page, and a scrape, have the same problems, which begin as the wanted ones do.
func (s *listedScene) agree(p *page, person, scraper cluster.Login, want ...string) {
	p.t.Helper()
	cluster.Eventually(p.t, "all have the same problems", func() error {
		var command struct{ Problems []string }
		must(p.t, json.Unmarshal([]byte(s.MezzoAs(person, "status", "-o", "json").Stdout), &command))
		var page, metric []string
		p.eval(`[...document.querySelectorAll('.problems .bad')].map(e => e.innerText.trim().replace(/^Problem:\s*/, ''))`, &page)
		scrape := cluster.Ask(p.t, http.MethodGet, s.Address, "/metrics/problems", "", nil, scraper.Header()...)
		for _, series := range problemSeries.FindAllStringSubmatch(scrape.Body, -1) {
			text, err := strconv.Unquote(series[1])
			must(p.t, err)
			metric = append(metric, text)
		}
		if !slices.EqualFunc(command.Problems, want, strings.HasPrefix) || !slices.Equal(page, command.Problems) ||
			!slices.Equal(metric, slices.Sorted(slices.Values(page))) {
			return fmt.Errorf("the command has %q, the page %q, and the scrape %q", command.Problems, page, scrape.Body)
		}
		return nil
	})
}

// If the overview can't get the list, it says so.
func TestUnknownHealth(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true, Master: `disabled_endpoints = ["/ui/problems"]`})
	p := startBrowser(t).open(t, "http://"+c.Address)
	p.shows("Problem: the cluster's health is unknown")
	p.hides("Nothing needs your attention")
}

// People share the answers of agents, but only if they may see them. A check's refused requests aren't audited.
func TestPagesShareAnswersOfAgents(t *testing.T) {
	t.Parallel()
	const people = 20
	var credentials []string
	for n := range people {
		credentials = append(credentials, fmt.Sprintf(`{"principal": "user%d", "secret": "two"}`, n))
	}
	file := cluster.Write(t, t.TempDir(), "credentials",
		`{"credentials": [{"principal": "operator", "secret": "one"}, `+strings.Join(credentials, ", ")+"]}")
	c := cluster.New(t, cluster.Site{
		Operator: operator, Plugins: ownPlugins(t), Agent: `hostname = "node-1"`,
		Master:    fmt.Sprintf(`authentication "basic" { credentials_file = %q }`, file),
		Isolators: func(c *cluster.Cluster) string { return c.Plugin("volume", "local", "") },
	})
	cluster.Write(t, c.Site.Policies, "mine.rego", `package mezzo.authz
deny contains "no" if { input.subject.principal == "user0"; input.object.path == "/plugins" }`)
	c.Start()
	breakVolumePlugin(c)
	seesPlugin := func(n int) bool {
		var found struct{ Problems []string }
		must(t, cluster.GetJSON(c.Address, "/ui/problems", &found, cluster.Login{Principal: fmt.Sprint("user", n), Secret: "two"}.Header()...))
		return slices.ContainsFunc(found.Problems, func(text string) bool { return strings.HasPrefix(text, pluginDown) })
	}
	cluster.Eventually(t, "the plugin is down", func() error {
		if !seesPlugin(1) {
			return os.ErrNotExist
		}
		return nil
	})

	began, before := time.Now(), answeredRequests(c)
	for n := range people {
		if got := seesPlugin(n); got != (n > 0) {
			t.Errorf("user%d sees the plugin: %t", n, got)
		}
	}
	// The agent also counts the first request for its metrics, and an answer is reused for five seconds.
	if asked, most := answeredRequests(c)-before, 2+int(time.Since(began)/(5*time.Second)); asked > most {
		t.Errorf("%d people have caused %d requests to the agent, want at most %d", people, asked, most)
	}
	if log := c.Master.Output(); strings.Contains(log, "principal=user") {
		t.Errorf("a check has been audited:\n%s", log)
	}
}

func answeredRequests(c *cluster.Cluster) int {
	scrape := cluster.Ask(c.T, http.MethodGet, c.Address, "/agents/"+agentID(c)+"/metrics", "", nil, operator.Header()...)
	n, err := strconv.Atoi(regexp.MustCompile(`mezzo_http_requests_total\{code="200",method="GET"\} (\d+)`).FindStringSubmatch(scrape.Body)[1])
	must(c.T, err)
	return n
}
