//go:build linux

package upgrade

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func TestMain(m *testing.M) { cluster.Main(m) }

// releaseBin returns the folder with the release's programs. It builds them if necessary.
func releaseBin(t *testing.T) string {
	t.Helper()
	return recorded.Programs(t, recorded.Release)
}

// run runs the `mezzo` binary in the bin folder. Any goroutine can call it. The status is -1 if the command hangs or can't start.
func run(bin string, env []string, stdin string, args ...string) cluster.Result {
	ctx, cancel := context.WithTimeout(context.Background(), 4*cluster.Timeout)
	defer cancel()
	var out, errs strings.Builder
	cmd := exec.CommandContext(ctx, filepath.Join(bin, "mezzo"), args...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(cluster.Environment(), env...), strings.NewReader(stdin), &out, &errs
	if err := cmd.Run(); err != nil {
		fmt.Fprintf(&errs, "(%s: %v)", cmd, err)
	}
	return cluster.Result{Stdout: out.String(), Stderr: errs.String(), Status: cmd.ProcessState.ExitCode()}
}

// says returns the output of a command, which must have succeeded and printed the texts.
func says(t *testing.T, r cluster.Result, texts ...string) string {
	t.Helper()
	for _, text := range append(texts, "") {
		if r.Status != 0 || !strings.Contains(r.Stdout, text) {
			t.Fatalf("want success and %q, got %s", text, r)
		}
	}
	return r.Stdout
}

// The release's plugins pass today's conformance tests.
func TestReleasePlugins(t *testing.T) {
	release := recorded.Checkout(t, recorded.Release, "configs")
	bin, local := filepath.Join(release, "bin"), filepath.Join(release, "configs", "local.hcl")
	text, err := os.ReadFile(local)
	recorded.Must(t, err, os.Symlink(releaseBin(t), bin))
	cluster.Write(t, filepath.Dir(local), "local.hcl", string(text)+`
		plugin "isolator" "oci" {
			config {
				runtime "runc" { path = "/usr/sbin/runc" }
			}
		}`)
	verified := map[string][]string{
		"allocator-drf": {"--config", local}, "authorizer-opa": {"--config", local}, "isolator-cgroups": {"--config", local},
		"isolator-cni": {"--network", "none"}, "isolator-disk": nil, "isolator-oci": {"--config", local}, "isolator-process": nil,
		"isolator-linux": nil, "volume-local": nil, "volume-tmpfs": nil, "oversubscription-slack": nil,
		"logger-archive": nil, "hook-site": nil, "secret-files": nil, "authenticator-tokens": nil,
	}
	for plugin, flags := range verified {
		t.Run(plugin, func(t *testing.T) {
			t.Parallel()
			says(t, run(cluster.Suite.Bin, nil, "", append([]string{"plugin", "verify", filepath.Join(bin, plugin)}, flags...)...))
		})
	}
}
