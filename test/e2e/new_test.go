//go:build linux

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// vendor runs a shell script as a vendor would, with mezzo in the PATH and no network to fetch modules from: what was
// fetched for this repository has to do.
func vendor(t *testing.T, dir, script string) cluster.Result {
	t.Helper()
	var out, errs bytes.Buffer
	cmd := exec.Command("/bin/sh", "-e", "-x", "-c", script)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &out, &errs
	cmd.Env = append(cluster.Environment(), "PATH="+cluster.Suite.Bin+":"+os.Getenv("PATH"), "GOPROXY=off", "GOFLAGS=-mod=mod -trimpath -tags=grpcnotrace", "GOWORK=off", "CGO_ENABLED=0")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	limit := time.AfterFunc(5*time.Minute, func() { _ = cmd.Process.Kill() })
	defer limit.Stop()
	_ = cmd.Wait() // the status says it
	return cluster.Result{Stdout: out.String(), Stderr: errs.String(), Status: cmd.ProcessState.ExitCode()}
}

func mustDo(t *testing.T, dir, script string) cluster.Result {
	t.Helper()
	r := vendor(t, dir, script)
	if r.Status != 0 {
		t.Fatalf("%s", r)
	}
	return r
}

const localCluster = "mezzo local local.hcl"

// printed are the commands that `mezzo plugin new` tells its user to go on with, but for the last, which starts a cluster.
func printed(t *testing.T, r cluster.Result) string {
	t.Helper()
	_, rest, _ := strings.Cut(r.Stdout, "\nTo build it")
	var lines []string
	for line := range strings.Lines(rest) {
		if command, ok := strings.CutPrefix(line, "  "); ok {
			lines = append(lines, strings.TrimSpace(command))
		}
	}
	if len(lines) < 4 || lines[len(lines)-1] != localCluster {
		t.Fatalf("it does not say how to go on: %s", r)
	}
	return strings.Join(lines[:len(lines)-1], "\n")
}

// A new plugin passes the conformance tests, and the commands that `mezzo plugin new` prints work.
func TestPluginNew(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"authorizer", "isolator"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			made := mustDo(t, dir, "mezzo plugin new "+kind+" mine --sdk "+filepath.Join(cluster.Suite.Root, "sdk"))
			r := mustDo(t, dir, printed(t, made)+"\ngo vet ./...\nmezzo config validate local.hcl\nmezzo plugin inspect bin/"+kind+"-mine")
			for _, want := range []string{"ok  \texample.com/" + kind + "-mine", "local.hcl  valid", "# mine 0.1.0: " + kind} {
				if !strings.Contains(r.Stdout, want) {
					t.Errorf("%q is not said: %s", want, r)
				}
			}
		})
	}
}

// The first commands in docs/plugins.md work.
func TestFirstPlugin(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "docs/plugins.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## A first plugin\n")
	_, block, _ := strings.Cut(section, "\n```sh\n")
	block, _, _ = strings.Cut(block, "\n```\n")
	lines := strings.Split(block, "\n")
	last := strings.TrimSpace(strings.SplitN(lines[len(lines)-1], "#", 2)[0])
	if !strings.HasPrefix(block, "mezzo plugin new allocator ") || last != localCluster {
		t.Fatalf("the guide's commands are\n%s", block)
	}
	// They are run in what looks like a checkout, so that nothing is written beside the real one.
	checkout := filepath.Join(t.TempDir(), "checkout")
	if err := os.Mkdir(checkout, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Join(cluster.Suite.Root, "sdk"), filepath.Join(checkout, "sdk")); err != nil {
		t.Fatal(err)
	}
	mustDo(t, checkout, strings.Join(lines[:len(lines)-1], "\n")+"\nmezzo config validate local.hcl")
}

// A local cluster uses a new plugin with the configuration that comes with it. It needs Mezzo's default ports.
func TestPluginNewInUse(t *testing.T) {
	for _, kind := range []string{"allocator", "authorizer", "isolator"} {
		t.Run(kind, func(t *testing.T) {
			dir := t.TempDir()
			mustDo(t, dir, fmt.Sprintf("mezzo plugin new %[1]s mine --dir new --sdk %[2]s/sdk\ncd new\ngo build -o bin/%[1]s-mine .", kind, cluster.Suite.Root))
			d := cluster.NewDaemon(t, "local", dir, "local", filepath.Join(dir, "new", "local.hcl"))
			d.Start()
			defer d.End(syscall.SIGTERM)
			if r := cluster.Command(t, "mezzo", "wait"); r.Status != 0 {
				t.Fatalf("%s", r)
			}
			want := "site "
			if kind == "isolator" {
				want = "site berlin"
			}
			if r := cluster.Command(t, "mezzo", "run", "--", "echo site $SITE"); r.Status != 0 || strings.TrimSpace(r.Stdout) != strings.TrimSpace(want) {
				t.Errorf("%s", r)
			}
			p, err := plugin("127.0.0.1:5050", kind)
			if kind == "isolator" {
				p, err = plugin("127.0.0.1:5051", kind)
			}
			if err != nil || p.Name != "mine" || p.State != "ready" {
				t.Errorf("%+v, %v", p, err)
			}
		})
	}
}

// If `mezzo plugin new` fails, it leaves nothing behind.
func TestPluginNewRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "new", "allocator"), 2, "usage: mezzo plugin new KIND NAME")
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "new", "allocater", "mine", "--dir", filepath.Join(dir, "a")), 1, `"allocater"`, "allocator, authenticator, authorizer")
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "new", "allocator", "Mine", "--dir", filepath.Join(dir, "a")), 1, `did you mean "mine"?`)
	cluster.Write(t, dir, "full", "")
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "new", "allocator", "mine", "--dir", dir, "--sdk", filepath.Join(cluster.Suite.Root, "sdk")), 1, "is not empty: it has full")
	entries, err := os.ReadDir(dir)
	if err != nil || !slices.EqualFunc(entries, []string{"full"}, func(e os.DirEntry, s string) bool { return e.Name() == s }) {
		t.Errorf("%v, %v", entries, err)
	}
	r := vendor(t, dir, "mezzo plugin new --help")
	for _, want := range []string{"Examples:", "--sdk", "mezzo plugin new allocator mine"} {
		if !strings.Contains(r.Stdout, want) {
			t.Errorf("--help does not say %q: %s", want, r)
		}
	}
}
