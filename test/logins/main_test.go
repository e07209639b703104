//go:build linux

// Package logins tests shared logins and saved logins with real daemons and commands.
package logins

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestMain(m *testing.M) { cluster.Main(m) }

// operator is the shipped policies' administrator.
var operator = cluster.Login{Principal: "operator", Secret: "the operator's long secret"}

// movingSite returns a site whose masters accept both shared logins and the operator's login from a file. Its agent
// asks the masters to check logins.
func movingSite(t *testing.T) cluster.Site {
	t.Helper()
	file := cluster.Write(t, t.TempDir(), "credentials", fmt.Sprintf(`{"credentials": [{"principal": %q, "secret": %q}]}`, operator.Principal, operator.Secret))
	return cluster.Site{
		Operator: operator, NoIsolator: true, Agent: `authentication "master" {}`,
		Master: fmt.Sprintf("authentication \"basic\" { credentials_file = %q }\nauthentication \"shared\" {}\n", file),
	}
}

// addUser adds a user with a random secret.
func addUser(t *testing.T, c *cluster.Cluster, name string, flags ...string) cluster.Login {
	t.Helper()
	r := c.Mezzo(append([]string{"user", "add", name}, flags...)...)
	if r.Status != 0 {
		t.Fatal(r)
	}
	return cluster.Login{Principal: name, Secret: strings.TrimSpace(r.Stdout)}
}

// expect checks a command's exit status, and that its output contains says.
func expect(t *testing.T, r cluster.Result, status int, says string) {
	t.Helper()
	if r.Status != status || !strings.Contains(r.Stdout+r.Stderr, says) {
		t.Fatalf("want exit status %d and %q, got %s", status, says, r)
	}
}

// statusOf returns the status of a GET.
func statusOf(t *testing.T, who cluster.Login, address, path string) int {
	t.Helper()
	return cluster.Ask(t, http.MethodGet, address, path, "", nil, who.Header()...).Status
}

// person runs commands with their own saved logins.
type person struct {
	t   *testing.T
	dir string
}

func newPerson(t *testing.T) person { return person{t, t.TempDir()} }

func (p person) cmd(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(p.t.Context(), filepath.Join(cluster.Suite.Bin, "mezzo"), args...)
	cmd.Env = append(cluster.Environment(), "MEZZO_CONFIG_DIR="+p.dir)
	return cmd
}

func (p person) run(args ...string) cluster.Result {
	var out, errs strings.Builder
	cmd := p.cmd(args...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	_ = cmd.Run() // the result has the exit status
	return cluster.Result{Stdout: out.String(), Stderr: errs.String(), Status: cmd.ProcessState.ExitCode()}
}

// login runs `mezzo login` without a terminal. The secret file has a byte order mark and a CRLF, as if Notepad had saved it.
func (p person) login(who cluster.Login, args ...string) cluster.Result {
	file := cluster.Write(p.t, p.t.TempDir(), "secret", "\ufeff"+who.Secret+"\r\n")
	return p.run(append([]string{"login", "--principal", who.Principal, "--secret-file", file}, args...)...)
}
