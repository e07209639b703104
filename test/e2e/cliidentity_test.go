//go:build linux

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// startTeams starts a cluster with the shipped rules and these teams. Each team's secret is its name.
func startTeams(t *testing.T, teams map[string]string) *cluster.Cluster {
	t.Helper()
	policies, logins, entries := t.TempDir(), []string{fmt.Sprintf(`{"principal": "operator", "secret": %q}`, operator.Secret)}, []string{}
	for name, team := range teams {
		logins, entries = append(logins, fmt.Sprintf(`{"principal": %q, "secret": %[1]q}`, name)), append(entries, fmt.Sprintf("%q: %s", name, team))
	}
	if err := os.CopyFS(policies, os.DirFS("../../configs/policies")); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, policies, "data.json", `{"admins": ["operator"], "admin_groups": [], "teams": {`+strings.Join(entries, ",")+`}}`)
	file := cluster.Write(t, t.TempDir(), "credentials.json", `{"credentials": [`+strings.Join(logins, ",")+`]}`)
	return cluster.Start(t, cluster.Site{Policies: policies, Operator: operator, Master: fmt.Sprintf("authentication \"basic\" { credentials_file = %q }", file)})
}

func teamLogin(name string) cluster.Login { return cluster.Login{Principal: name, Secret: name} }

func TestRunChoosesRoleAndUser(t *testing.T) {
	t.Parallel()
	c := startTeams(t, map[string]string{
		"one":   `{"roles": ["eng"], "users": ["daemon"]}`,
		"web":   `{"roles": ["eng/web"], "users": ["web", "nobody"]}`,
		"roles": `{"roles": ["a", "b"], "users": ["daemon"]}`,
		"users": `{"roles": ["c"], "users": ["daemon", "bin"]}`,
	})
	pod := cluster.Write(t, t.TempDir(), "pod.hcl", `task "t" { command = "id -un" }`)
	for _, one := range []struct {
		who          cluster.Login
		args         string
		status       int
		stdout, says string
	}{
		{operator, "run -- id -un", 0, "root\n", ""},
		{teamLogin("one"), "run -- id -un", 0, "daemon\n", ""},
		{teamLogin("one"), "pod run " + pod, 0, "t | daemon\n", ""},
		{teamLogin("one"), "run --role eng/batch -- id -un", 0, "daemon\n", ""},
		{teamLogin("one"), "run --role * -- id -un", 125, "", "Not authorized to use role '*'"},
		{teamLogin("one"), "run --user root -- id -un", 125, "", "only as their own users"},
		{teamLogin("web"), "run -- id -un", 0, "nobody\n", "running as nobody; --user chooses among nobody, web"},
		{teamLogin("roles"), "run -- id -un", 125, "", "choose one with --role: a, b"},
		{teamLogin("roles"), "mpirun -n 1 -- true", 125, "", "choose one with --role: a, b"},
		{teamLogin("roles"), "run --role b -- id -un", 0, "daemon\n", ""},
		{teamLogin("users"), "run -- id -un", 125, "", "choose one with --user: bin, daemon"},
		{teamLogin("users"), "run --user bin -- id -un", 0, "bin\n", ""},
	} {
		if r := c.MezzoAs(one.who, strings.Fields(one.args)...); r.Status != one.status || r.Stdout != one.stdout || !strings.Contains(r.Stderr, one.says) {
			t.Errorf("%s as %s: %s", one.args, one.who.Principal, r)
		}
	}
}

// `mezzo run` keeps the default user if the policies allow it for this task, even though a plain task would need a different user.
func TestRunKeepsAllowedUser(t *testing.T) {
	t.Parallel()
	site := guarded(t)
	site.Policies = t.TempDir()
	cluster.Write(t, site.Policies, "p.rego", `package mezzo.authz
allow if input.action != "run_task"
allow if input.object.user == "daemon"
allow if input.object.labels.trusted == "yes"`)
	c := cluster.Start(t, site)
	mustSay(t, c.MezzoAs(webTeam, "run", "--label", "trusted=yes", "--", "echo is $(id -un) >&2"), 0, "is root")
	mustSay(t, c.MezzoAs(webTeam, "run", "--", "echo is $(id -un) >&2"), 0, "is daemon")
}

func TestRunPassesArgumentsToEntrypoint(t *testing.T) {
	t.Parallel()
	host := serveRegistry(t, nil)
	with := push(t, host+"/with", busybox(t, v1.Config{Entrypoint: []string{"/bin/echo", "entry"}, Cmd: []string{"cmd"}}))
	without := push(t, host+"/without", busybox(t, v1.Config{Cmd: []string{"/bin/sh"}}))
	c := cluster.Start(t, cluster.Site{})
	for args, want := range map[string]string{
		with + " --args -- --one":          "entry --one\n",
		with + " --args":                   "entry cmd\n",
		with + " -- /bin/echo own":         "own\n",
		without + " --args -- /bin/echo x": "x\n",
	} {
		if r := c.Mezzo(strings.Fields("run --image " + args)...); r.Status != 0 || r.Stdout != want {
			t.Errorf("%s: %s", args, r)
		}
	}
	mustSay(t, c.Mezzo("run", "--args", "--", "x"), 2, "--args needs --image")
}

func TestRunReservesPorts(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Resources: "cpus:2;mem:1024;disk:1000;ports:[31700-31701]"})
	mustSay(t, c.Mezzo("run", "--port", "0", "--port", "31700/udp", "--", "echo is $PORT $PORT0 $PORT1 $PORTS >&2"), 0,
		"is 31701 31701 31700 31701,31700\n", "port 31701/tcp is at ", "port 31700/udp is at ")
	mustSay(t, c.Mezzo("run", "--port", "8080", "--", "true"), 125, "offers 31700-31701")
	mustSay(t, c.Mezzo("run", "--port", "31700:80", "--", "true"), 2, "needs a network")
}

func TestNameMeansNewestTask(t *testing.T) {
	t.Parallel()
	c := startTeams(t, map[string]string{"a": `{"roles": ["a"], "users": ["nobody"]}`, "b": `{"roles": ["b"], "users": ["nobody"]}`})
	named := func(id string) *mesos.TaskInfo {
		return cluster.Shell(id, "echo "+id+" | tee id; exec sleep 1000", func(t *mesos.TaskInfo) { t.Name = new("app.shop") })
	}
	f := cluster.Subscribe(t, c, as(teamLogin("a"), "a"))
	for _, id := range []string{"t3", "t1", "t2"} {
		f.Run(named(id))
		cluster.Eventually(t, "the output of "+id, func() error {
			if r := c.Mezzo("logs", "--file", "id", id); r.Stdout == "" {
				return fmt.Errorf("%s", r)
			}
			return nil
		})
	}
	expect := func(id string, args ...string) {
		t.Helper()
		if r := c.Mezzo(args...); r.Status != 0 || r.Stdout != id+"\n" || !strings.Contains(r.Stderr, "chose "+id) {
			t.Errorf("%q: want %s, got %s", args, id, r)
		}
	}
	kill := func(id string) {
		f.Kill(id, 0)
		f.Await(id, mesos.TaskState_TASK_KILLED)
	}
	expect("t2", "logs", "shop/app") // a job with a path
	kill("t2")
	expect("t1", "logs", "app.shop")
	expect("t1", "exec", "app.shop", "--", "cat", "id")
	mustSay(t, c.Mezzo("logs", "t"), 1, "pass an ID") // the beginning of an ID isn't a name
	kill("t1")
	kill("t3")
	expect("t2", "logs", "app.shop")

	f.StepAside()
	cluster.Subscribe(t, c, as(teamLogin("b"), "b")).Run(named("copy"))
	mustSay(t, c.Mezzo("logs", "app.shop"), 1, "principal=a", "principal=b")
	mustSay(t, c.Mezzo("exec", "app.shop", "--", "true"), 125, "principal=a", "principal=b")
}
