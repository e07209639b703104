//go:build linux

package jobs

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// service returns a Compose service that only sleeps. It uses the host network, because these clusters have no "cluster" network.
func service(name, more string) string {
	return fmt.Sprintf("  %s:\n    image: $IMAGE\n    network_mode: host\n    mem_limit: 64m\n    command: sleep 1000\n    %s\n", name, more)
}

func TestComposeProjectIsAGroup(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{})
	c.Start()
	s := c.NewJobs("default_network = \"host\"\nteam \"default\" { user = \"root\" }")
	s.Start()
	s.AwaitLog("msg=subscribed")
	u, dir := newUser(t, leader.Login{}, s), t.TempDir()
	cluster.Write(t, dir, ".env", "IMAGE="+pushImage(t, v1.Config{}))
	cluster.Write(t, dir, "password.txt", "open sesame")
	head := "name: shop\nsecrets: {password: {file: password.txt}}\nservices:\n" + service("Web_1", "secrets: [password]") + service("debug", "profiles: [tools]")
	file := cluster.Write(t, dir, "compose.yaml", head+service("old", "mac_address: 02:42:ac:11:00:02"))
	cluster.Write(t, dir, "compose.override.yaml", "services:\n  Web_1:\n    environment: {COLOR: red}\n")

	says(t, u.mezzo("job", "plan", file), 0, "shop/web-1: new job", "compose.yaml:21: warning: ")
	says(t, u.mezzo("job", "status", "shop/"), 1, `group "shop/": not found`)
	says(t, u.mezzo("job", "run", dir, "--profile", "tools"), 0, "shop/debug: version 1 is deployed", "mezzo job stop shop/")
	says(t, u.run("shopping", `type = "batch";  task { command = "true" }`), 0)
	if list := says(t, u.mezzo("job", "status", "shop/"), 0, "shop/old", "shop/web-1"); strings.Contains(list, "shopping") {
		t.Errorf("the group has a job from outside:\n%s", list)
	}
	says(t, c.Mezzo("exec", u.serving("shop/web-1", 1).Instances[0].ID, "--", "sh", "-c", "echo $COLOR $(cat /run/secrets/password)"), 0, "red open sesame")

	converted := says(t, u.mezzo("job", "convert", file), 0, "mezzo job secret set shop_password")
	if strings.Contains(converted, "sesame") {
		t.Errorf("the job file has a secret's value:\n%s", converted)
	}
	says(t, u.mezzo("job", "plan", cluster.Write(t, dir, "shop.hcl", converted)), 0, "shop/web-1: no changes", "shop/old: no changes")
	history := cluster.Write(t, dir, "web.json", says(t, u.mezzo("job", "history", "shop/web-1", "-o", "json"), 0))
	if block := says(t, u.mezzo("job", "convert", history), 0); !strings.Contains(converted, block) {
		t.Errorf("the stored job is\n%s\nbut the project was\n%s", block, converted)
	}

	cluster.Write(t, dir, "compose.yaml", head)
	says(t, u.mezzo("job", "run", file), 0, "jobs of its group: shop/old; to stop them, pass --remove-orphans")
	says(t, u.mezzo("job", "plan", file, "--remove-orphans"), 0, "shop/old: stops")
	u.serving("shop/old", 1)
	says(t, u.mezzo("job", "run", file, "--remove-orphans"), 0, "shop/old: stopped", "shop/web-1: version 1 is deployed")
	says(t, u.mezzo("job", "restart", "shop/"), 0, "shop/web-1: version 2 is deployed", "shop/debug: version 2 is deployed")
	u.serving("shop/old", 0)

	says(t, u.mezzo("job", "stop", "shop"), 1, "write shop/")
	u.serving("shop/web-1", 1)
	says(t, u.mezzo("job", "stop", "--purge", "shop/"), 0)
	cluster.Eventually(t, "only the other job is left", func() error {
		var left []api.Status
		if err := u.client.Get(t.Context(), "/v1/jobs", &left); err != nil || len(left) != 1 || left[0].Name != "shopping" {
			return fmt.Errorf("got %+v, %w", left, err)
		}
		return nil
	})
}

// A Compose service without mem_limit gets a memory limit above its request. By default, a team may set such limits.
// The same project must also work for a team that isn't allowed to set them.
func TestComposeProjectFitsThePolicies(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	file := cluster.Write(t, t.TempDir(), "compose.yaml", "name: app\nservices:\n  web: {image: 127.0.0.1:1/web}\n")
	says(t, s.as("alice", "job", "convert", file), 0, "limits")
	plans := func(note string) error {
		r := s.as("alice", "job", "plan", file)
		if !strings.Contains(r.Stderr, note) || !strings.Contains(r.Stdout, "new job") || strings.Contains(r.Stdout, "denied") {
			return fmt.Errorf("got %s", r)
		}
		return nil
	}
	must(t, plans("can use up to 2048 MB"))
	says(t, s.apply("team \"shop\" {\n members = [\"alice\"]\n limits = [\"cpus\"]\n}", "--yes"), 0, "Applied")
	cluster.Eventually(t, "the team has lost the right", func() error { return plans("reserves its whole mem_limit") })
}

func TestConvertTakesTheOptionsOfCompose(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const base = "services:\n  web:\n    image: nginx:${TAG:-latest}\n"
	file, more := cluster.Write(t, dir, "base.yml", base), cluster.Write(t, dir, "prod.yml", "services:\n  web:\n    deploy: {replicas: 3}\n")
	convert := func(args ...string) cluster.Result {
		return cluster.Command(t, "mezzo", append([]string{"job", "convert"}, args...)...)
	}
	says(t, convert(file, more, "-p", "blog", "--env-file", cluster.Write(t, dir, "prod.env", "TAG=1.27\r\n")), 0, `job "blog/web"`, " = 3\n", "nginx:1.27")
	says(t, convert(file, "--set", "TAG=1"), 1, "--set, --var and --var-file are for job files")
	hcl := filepath.Join(cluster.Suite.Root, "configs", "web.hcl")
	says(t, convert(hcl, "--profile", "tools"), 1, "are for Compose files")
	says(t, convert(file, hcl), 1, "web.hcl isn't a Compose file")
	says(t, convert(t.TempDir()), 1, "without a compose.yaml")

	piped := exec.CommandContext(t.Context(), filepath.Join(cluster.Suite.Bin, "mezzo"), "job", "convert", "-", more, "-p", "blog")
	piped.Stdin, piped.Env = strings.NewReader(base), cluster.Environment()
	if out, err := piped.CombinedOutput(); err != nil || !strings.Contains(string(out), " = 3\n") {
		t.Errorf("got %v: %s", err, out)
	}
}

func TestPreferredPortsArePrinted(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2})
	c.Start()
	u := newUser(t, leader.Login{}, c.StartJobs())
	offered := regexp.MustCompile(`ports:\[(\d+)`).FindStringSubmatch(c.Site.Resources)[1] // only the last agent offers this port
	body := func(text, port string) string {
		return strings.Replace(page("echo "+text, "cpus = 0.5"), `port "http" {}`, `port "http" { prefer = `+port+` }`, 1) + quick
	}
	visit := func(printed, want string) {
		t.Helper()
		response, err := http.Get("http://" + regexp.MustCompile(`is at ([^\s,]+)`).FindStringSubmatch(printed)[1])
		must(t, err)
		defer response.Body.Close()
		if got, _ := io.ReadAll(response.Body); string(got) != want+"\n" {
			t.Errorf("the page says %q, want %q", got, want)
		}
	}
	// Keep agent1 busy, so that it has fewer free CPUs than the other agent. That way, only the preferred port can
	// be the reason why the next job goes to agent1.
	says(t, u.run("busy", `constraint "hostname" { is = "agent1" };  `+page("echo", "cpus = 1")+quick), 0)
	if taken := u.serving("busy", 1).Instances[0].Ports[0].Number; fmt.Sprint(taken) == offered {
		offered = fmt.Sprint(taken + 1)
	}
	visit(says(t, u.run("shop/first", body("first", offered)), 0, "port "+offered+" is at ", ":"+offered+"\n"), "first")
	visit(says(t, u.run("shop/second", body("second", offered)), 0, "has no free port "+offered), "second")
	says(t, u.mezzo("job", "status", "shop/"), 0, "http=", ":"+offered+"\n")
	says(t, u.mezzo("job", "plan", cluster.Write(t, t.TempDir(), "web.hcl", "job \"web\" {\n task {\n command = \"true\"\n port \"http\" { prefer = 80 }\n }\n}")),
		0, "no agent offers port 80")
}
