//go:build linux

package workloads

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// machineAddress is on an interface that the tests make.
const machineAddress = "10.7.0.1"

// Team "web" has the default settings. Team "lab" is for tests that start their own frameworks, as `mezzo run` does, using
// the login that's named after the team. Those frameworks need the "host" network.
const teamsFile = `
team "web" { members = ["alice"] }
team "lab" { networks = ["cluster", "host"] }
`

// site is a cluster as `mezzo cluster init` and `mezzo team apply` set it up. Tests that have one can't run in parallel, because they
// would use the same ports.
type site struct {
	dir string
	// admin is the administrator, member belongs to team "web", and lab is the login of team "lab".
	// Neither team may be root on the machine.
	admin, member, lab *user
}

func startSite(t *testing.T) *site {
	t.Helper()
	s := &site{dir: t.TempDir()}
	must(t, os.Chmod(filepath.Dir(s.dir), 0o755)) // for the plugins' users
	addInterface(t)
	machine := cluster.NewDaemon(t, "machine", s.dir, "cluster", "init", "--address", machineAddress, "--dir", s.machine(), "--foreground")
	machine.Env = []string{"MEZZO_CONFIG_DIR=" + t.TempDir()}
	machine.Start()
	t.Cleanup(func() {
		if t.Failed() {
			s.showOutput(t)
		}
		if r := cluster.Command(t, "mezzo", "cluster", "leave", "--dir", s.machine(), "--force", "--yes"); r.Status != 0 {
			t.Errorf("mezzo cluster leave: %s", r)
		}
		machine.Wait()
	})
	await(t, "The cluster is ready", machine.Output)

	s.admin = s.signIn(t, "admin", filepath.Join(s.machine(), "admin-secret"))
	s.admin.mezzo(t, "team", "apply", "--yes", cluster.Write(t, s.dir, "teams.hcl", teamsFile))
	s.member = s.addUser(t, "alice")
	s.lab = s.addUser(t, "lab", "--for-team")
	return s
}

func (s *site) machine() string { return filepath.Join(s.dir, "machine") }

func addInterface(t *testing.T) {
	t.Helper()
	ip := func(command string) {
		if out, err := exec.Command("ip", strings.Fields(command)...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v: %s", command, err, out)
		}
	}
	ip("link add lan up type bridge")
	t.Cleanup(func() { ip("link delete lan") })
	ip("address add " + machineAddress + "/24 dev lan")
}

// addUser returns a new user, once the job scheduler knows their team.
func (s *site) addUser(t *testing.T, name string, flags ...string) *user {
	t.Helper()
	secret := s.admin.mezzo(t, append([]string{"user", "add", name}, flags...)...)
	u := s.signIn(t, name, cluster.Write(t, s.dir, name, secret))
	await(t, "exit status 0", func() string { return u.try(t, "job", "status").String() })
	return u
}

func (s *site) signIn(t *testing.T, name, secretFile string) *user {
	t.Helper()
	login := leader.Login{
		Masters: []string{machineAddress + ":5055"}, Principal: name, SecretFile: secretFile, CAFile: filepath.Join(s.machine(), "tls", "ca.pem"),
	}
	connection, err := login.Client()
	must(t, err)
	jobs, err := api.NewClient(connection, login.Masters, "")
	must(t, err)
	return &user{login: login, jobs: jobs}
}

// showOutput logs the end of what the instances of jobs have written.
func (s *site) showOutput(t *testing.T) {
	files, _ := filepath.Glob(s.machine() + "/agent/slaves/*/frameworks/*/executors/*.*/runs/*-*/std???") // the pattern is valid
	for _, file := range files {
		output := read(t, file)
		_, name, _ := strings.Cut(file, "/executors/")
		t.Logf("%s ends:\n%s", name, output[max(0, len(output)-1500):])
	}
}

// user is someone who is logged in to a site.
type user struct {
	login leader.Login // for the job scheduler
	jobs  *api.Client
}

// try runs a `mezzo` command.
func (u *user) try(t *testing.T, args ...string) cluster.Result {
	t.Helper()
	flags := []string{
		"--master", machineAddress + ":5050", "--ca-file", u.login.CAFile, "--principal", u.login.Principal, "--secret-file", u.login.SecretFile,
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
