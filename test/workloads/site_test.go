//go:build linux

package workloads

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// site is a cluster with logins, the shipped policies and plugins, the network bridge, and a job scheduler. Tests that have one can't
// run in parallel, because the bridges and the agents' ports would collide.
type site struct {
	*cluster.Cluster
	// admin is the policies' administrator. team is their example team, which may not be root on the machine.
	admin, team *user
}

func startSite(t *testing.T) *site {
	t.Helper()
	dir := t.TempDir()
	admin, team := cluster.Login{Principal: "operator", Secret: "the-secret-of-the-operator"}, cluster.Login{Principal: "web", Secret: "the-secret-of-the-web-team"}
	logins := fmt.Sprintf("authentication \"basic\" { credentials_file = %q }\n", cluster.Write(t, dir, "credentials.json",
		fmt.Sprintf(`{"credentials": [{"principal": %q, "secret": %q}, {"principal": %q, "secret": %q}]}`, admin.Principal, admin.Secret, team.Principal, team.Secret)))
	c := cluster.Start(t, cluster.Site{Operator: admin, Master: logins, Agent: logins, AgentAuthorizer: true, Isolators: func(c *cluster.Cluster) string {
		networks := fmt.Sprintf("config { config_dir = %q }", filepath.Join(cluster.Suite.Root, "configs", "networks"))
		return c.Plugin("isolator", "cni", networks) + c.Plugin("volume", "local", "")
	}})
	t.Cleanup(func() {
		if t.Failed() {
			showOutput(t, c.Agents[0])
		}
	})
	var teams string
	for role, who := range map[string]cluster.Login{"*": admin, "eng/web": team} {
		teams += fmt.Sprintf("team %q {\nrole = %q\nprincipal = %[1]q\nsecret_file = %[3]q\n}\n", who.Principal, role, cluster.Write(t, dir, who.Principal, who.Secret))
	}
	scheduler := c.NewJobs(teams)
	scheduler.Start()
	scheduler.AwaitLog("msg=subscribed")
	as := func(who cluster.Login) *user {
		login := leader.Login{Masters: []string{scheduler.Address}, Principal: who.Principal, SecretFile: filepath.Join(dir, who.Principal)}
		connection, err := login.Client()
		must(t, err)
		jobs, err := api.NewClient(connection, login.Masters, "")
		must(t, err)
		return &user{login: login, master: c.Address, jobs: jobs}
	}
	return &site{Cluster: c, admin: as(admin), team: as(team)}
}

// showOutput logs the end of what the instances of jobs have written.
func showOutput(t *testing.T, a *cluster.Agent) {
	files, _ := filepath.Glob(a.WorkDir() + "/slaves/*/frameworks/*/executors/*.*/runs/*-*/std???") // the pattern is valid
	for _, file := range files {
		output := read(t, file)
		_, name, _ := strings.Cut(file, "/executors/")
		t.Logf("%s ends:\n%s", name, output[max(0, len(output)-1500):])
	}
}

// user uses a site with a login.
type user struct {
	login  leader.Login // for the job scheduler
	master string
	jobs   *api.Client
}

// try runs a command of `mezzo`.
func (u *user) try(t *testing.T, args ...string) cluster.Result {
	t.Helper()
	flags := []string{"--master", u.master, "--principal", u.login.Principal, "--secret-file", u.login.SecretFile}
	if args[0] == "job" {
		args = append(args, "--scheduler", u.login.Masters[0])
	}
	return cluster.Command(t, "mezzo", append(flags, args...)...)
}

// mezzo runs a command that must succeed, and returns its output.
func (u *user) mezzo(t *testing.T, args ...string) string {
	t.Helper()
	r := u.try(t, args...)
	if r.Status != 0 {
		t.Fatalf("mezzo %s: %s", strings.Join(args, " "), r)
	}
	return r.Stdout
}

// run runs a job file, and waits for the result.
func (u *user) run(t *testing.T, file string, args ...string) {
	t.Helper()
	u.mezzo(t, append([]string{"job", "run", cluster.Write(t, t.TempDir(), "job.hcl", file)}, args...)...)
}

// address returns the address of a job's first port, as service discovery has it.
func (u *user) address(ctx context.Context, job string) (string, error) {
	s, err := u.jobs.Watch(ctx, job, "")
	if err != nil {
		return "", err
	}
	if len(s.Endpoints) == 0 {
		return "", fmt.Errorf("the job %s has no endpoints", job)
	}
	return net.JoinHostPort(s.Endpoints[0].Address, strconv.Itoa(s.Endpoints[0].Ports[0].Number)), nil
}

// task returns the ID of a job's only instance.
func (u *user) task(t *testing.T, job string) string {
	t.Helper()
	var s api.Status
	must(t, u.jobs.Get(t.Context(), "/v1/jobs/"+job, &s))
	if len(s.Instances) != 1 {
		t.Fatalf("the job %s has %d instances, want 1", job, len(s.Instances))
	}
	return s.Instances[0].ID
}

// log returns a task's stdout, followed by its stderr.
func (u *user) log(t *testing.T, task string) string {
	t.Helper()
	return u.mezzo(t, "logs", task) + u.mezzo(t, "logs", "--stderr", task)
}
