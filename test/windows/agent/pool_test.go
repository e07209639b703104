//go:build windows

package agent

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The agents on Linux and Windows are one pool, and each task gets to where it can run. The test runs alone, so that there is only
// one agent with Windows.
func TestOnePool(t *testing.T) {
	c := cluster.Start(t, cluster.Site{Agent: `attributes = { rack = "r7" }`})
	v := windows.RtlGetVersion()
	version := fmt.Sprintf("%d.%d.%d", v.MajorVersion, v.MinorVersion, v.BuildNumber)
	l, _ := c.Listed()
	expect(t, "attributes", fmt.Sprint(l.Attributes), "map[arch:amd64 os:windows os_version:"+version+" rack:r7]")
	matches(t, c.Mezzo("agents"), 0, `linux .* linux\s`, c.Agent.Name+` .* windows +rack`)
	contains(t, eventsUntil(t, "http://"+c.Address+"/ui/live?view=agents", c.Agent.Name), `"os":"windows"`, `"os":"linux"`)

	example := cluster.Command(t, "framework", "--master", c.Address, "--os", "linux,windows", "--tasks", "4")
	matches(t, example, 0, `task-1 +linux `, `task-2 +`+c.Agent.Name, `task-3 +linux `, `task-4 +`+c.Agent.Name)

	matches(t, c.Mezzo("run", "--os", "windows", "--", "echo %OS%&& exit 300"), 300, `^Windows_NT`)
	matches(t, c.Mezzo("run", "--", "uname"), 0, `^Linux`)
	matches(t, c.Mezzo("run", "--constraint", "rack=r7", "--", "uname"), 125, `needs --os windows`)
	matches(t, c.Mezzo("run", "--os", "windows", "--name", "linux-only", "--user", "nobody", "--", "rem"), 125, `not as root on Windows `+version)
	matches(t, c.Mezzo("run", "--os", "linux", "--name", "linux-only", "--", "true"), 0)
}

// The job scheduler uses Windows for the jobs that ask for it, and only for those. The test runs alone, like TestOnePool.
func TestJobs(t *testing.T) {
	c := cluster.Start(t, cluster.Site{})
	until(t, "the job scheduler is there", func() bool { return c.Mezzo("job", "status").Status == 0 })
	for name, body := range map[string]string{
		"windows": `constraint "os" { is = "windows" }
			restart { retries = 0 }
			task { command = "if not %OS%==Windows_NT exit 1" }`,
		"linux": `restart { retries = 0 }
			task { command = "test $(uname) = Linux" }`,
	} {
		job := fmt.Sprintf("job %q {\ntype = \"batch\"\ncount = 2\n%s\n}\n", name+"-"+c.Agent.Name, body)
		matches(t, c.Mezzo("job", "run", cluster.Write(t, c.Agent.Dir, "job.hcl", job)), 0)
	}
}

// eventsUntil reads one of the web UI's streams up to the first event that contains a text. It returns all the events, because
// each has only what has changed.
func eventsUntil(t *testing.T, url, text string) string {
	t.Helper()
	resp, err := cluster.Client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	events := ""
	for lines := bufio.NewScanner(resp.Body); !strings.Contains(events, text) && lines.Scan(); {
		events += lines.Text() + "\n"
	}
	return events
}

// matches checks a command's exit status, and that its output has each of the patterns.
func matches(t *testing.T, r cluster.Result, status int, patterns ...string) {
	t.Helper()
	ok := r.Status == status
	for _, p := range patterns {
		ok = ok && regexp.MustCompile(p).MatchString(r.Stdout+r.Stderr)
	}
	if !ok {
		t.Errorf("%s\nwant exit status %d and %q", r, status, patterns)
	}
}

// The command line reads the logs of a task on Windows through the master, and runs commands with input in its job object.
func TestLogsAndExec(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Site{})
	r.launch(actor(r.a.Name, "polite"))
	printed := r.process(r.a.Name).PID
	matches(t, r.c.Mezzo("logs", r.a.Name), 0, fmt.Sprint("^", printed))
	matches(t, r.c.Mezzo("exec", r.a.Name, "--", "cmd", "/c", "if exist stdout exit 300"), 300)
	ctx, cancel := context.WithTimeout(t.Context(), cluster.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, cluster.Path(t, "mezzo"), "--master", r.c.Address, "exec", "-i", r.a.Name, "--", self, actArg, "cat")
	cmd.Stdin = strings.NewReader("typed")
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != "typed" {
		t.Errorf("got %q, %v", out, err)
	}
}

// The agent runs plugins, and its policies protect it as on Linux. The control paramchange reloads them.
func TestPolicies(t *testing.T) {
	t.Parallel()
	policies := cluster.Folder(t)
	cluster.Write(t, policies, "authz.rego", `package mezzo.authz

default allow := true

deny contains "not here" if {
	input.action == "run_task"
	startswith(input.object.id, "denied")
	input.object.os == "windows"
}`)
	r := start(t, cluster.Site{Service: true, Plugins: fmt.Sprintf("plugin \"authorizer\" \"opa\" {\nconfig { policies = %q }\n}\n", policies)})
	r.finish(cluster.Shell("allowed", "rem"))
	r.refuse(cluster.Shell("denied", "rem"), "not here")

	other := cluster.Folder(t)
	cluster.Write(t, other, "authz.rego", "package mezzo.authz\n\ndefault allow := true\n")
	text, err := os.ReadFile(r.a.Config)
	if err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, r.a.Dir, "agent.hcl", strings.Replace(string(text), strconv.Quote(policies), strconv.Quote(other), 1))
	r.a.Control(svc.ParamChange)
	until(t, "the plugins are reloaded", func() bool { return strings.Contains(r.a.Output(), "plugin reloaded") })
	r.finish(cluster.Shell("denied-no-more", "rem"))
}

// The configuration in the zip file is valid, once it has the files that it names.
func TestShippedConfiguration(t *testing.T) {
	t.Parallel()
	dir, root := cluster.Folder(t), filepath.Join(cluster.Path(t, "mezzo"), `..\..\..`)
	text, err := os.ReadFile(filepath.Join(root, `windows\agent.hcl`))
	if err = errors.Join(err, os.CopyFS(filepath.Join(dir, "policies"), os.DirFS(filepath.Join(root, `configs\policies`)))); err != nil {
		t.Fatal(err)
	}
	config := cluster.Write(t, dir, "agent.hcl", string(text))
	matches(t, cluster.Command(t, "mezzo-agent", "--help"), 2, "Usage: mezzo-agent")
	matches(t, cluster.Command(t, "mezzo-agent", config+".missing"), 1, `agent\.hcl\.missing`)
	matches(t, cluster.Command(t, "mezzo", "plugin", "lock", config), 0) // install.ps1 does this first
	matches(t, cluster.Command(t, "mezzo", "tls", "init", "--dir", filepath.Join(dir, "all"), "--host", "windows1,10.0.0.3"), 0)
	if err := os.Rename(filepath.Join(dir, `all\windows1`), filepath.Join(dir, "tls")); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, dir, "credentials.json", `{"credentials": [{"principal": "operator", "secret": "0123456789abcdef"}]}`)
	matches(t, cluster.Command(t, "mezzo", "config", "validate", config), 0, "valid")
}

// An agent and the command line reach a master on Linux with TLS, and the agent serves HTTPS. test/windows/tls-master has made the files.
func TestTLS(t *testing.T) {
	t.Parallel()
	const master = "127.0.0.1:5060"
	in := func(name string) string { return filepath.Join(os.Getenv("MEZZO_TEST_TLS"), name) }
	a := &cluster.Agent{T: t, Dir: cluster.Folder(t), Address: cluster.FreeAddress(t)}
	a.Config = cluster.Write(t, a.Dir, "agent.hcl", fmt.Sprintf(`agent {
  listen   = %q
  hostname = "windows1"
  masters  = [%q]
  work_dir = %q
  tls {
    cert_file = %q
    key_file  = %q
    ca_file   = %q
  }
  authentication "basic" { credentials_file = %q }
}`, a.Address, master, a.WorkDir(), in("cert.pem"), in("key.pem"), in("ca.pem"), in("credentials.json")))
	a.Start()
	defer func() {
		if a.Kill(); t.Failed() {
			t.Log(a.Output())
		}
	}()
	until(t, "the agent registers", func() bool { return strings.Contains(a.Output(), "registered with master") || !a.Running() })
	matches(t, cluster.Command(t, "mezzo", "--master", master, "--ca-file", in("ca.pem"), "--principal", "operator", "--secret-file", in("secret"),
		"run", "--os", "windows", "--", "echo %OS%"), 0, "^Windows_NT")

	ca, err := os.ReadFile(in("ca.pem"))
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(ca)
	client := &http.Client{Timeout: cluster.Timeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}}}
	resp, getErr := client.Get("https://" + a.Address + "/state")
	if err = errors.Join(err, getErr); err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	expect(t, "the status without a login", resp.StatusCode, http.StatusUnauthorized)
}
