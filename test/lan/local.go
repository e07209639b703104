//go:build linux

// Package lan runs a test's shell script on simulated machines, which are namespaces on a bridge. The script uses the
// shipped programs the way an operator would. The test's package must call cluster.Main.
package lan

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// localPrelude gives a script its own machine, with an empty /var/lib and the default ports. The script is PID 1 in its
// namespace, so all of its processes die when it exits.
const localPrelude = `
ip link set lo up
mount -t tmpfs tmpfs /var/lib
mount -t tmpfs tmpfs /run
mkdir -m 755 /run/bin
mount --bind "$1" /run/bin
mkdir -m 1777 /run/tmp
cd /run/tmp
export PATH=/run/bin:/usr/sbin:/usr/bin:/sbin:/bin TMPDIR=/run/tmp
trap 'cat log*' EXIT
await() { until eval "$1"; do kill -0 $pid; sleep 0.1; done; }
start() { : >log; "$@" 2>>log & pid=$!; await 'grep -q "cluster is ready" log'; }
try() { sed -n 's/^  //p' log >try.sh; "$@" sh -e try.sh; }
stop() { kill -INT $pid; wait $pid; await_end '^(mezzo|isolator|authorizer|allocator|volume|sleep)'; }
await_end() { while pgrep "$1" &>/dev/null; do sleep 0.1; done; }
`

// RunLocal runs a script on a simulated machine, and checks that its output matches each pattern. The script gets a
// folder with Mezzo's programs, except for any that the second argument names.
func RunLocal(t testing.TB, without []string, script string, want ...string) string {
	t.Helper()
	bin := t.TempDir()
	programs := strings.Fields(`mezzo mezzod mezzo-init mezzo-fetch mezzo-jobs allocator-drf authorizer-opa hook-cluster volume-local
		isolator-linux isolator-cgroups isolator-cni isolator-cluster isolator-disk hook-site`)
	for _, name := range slices.DeleteFunc(programs, func(name string) bool { return slices.Contains(without, name) }) {
		from := filepath.Join(cluster.Suite.Bin, name)
		if os.Link(from, filepath.Join(bin, name)) == nil {
			continue
		}
		if out, err := exec.CommandContext(t.Context(), "cp", from, bin).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	script = `chmod 755 "$1"` + localPrelude + sourceCopy("lan/testdata/checks.sh", checks) + script
	limit := "9m" // less than that of go test, so that the script's output is printed
	if _, ok := t.(*testing.B); ok {
		limit = "30m"
	}
	cmd := exec.CommandContext(t.Context(), "timeout", "--signal=KILL", limit, "unshare", "--net", "--pid", "--mount-proc", "--kill-child",
		"bash", "-ec", script, "bash", bin)
	cmd.Env = cluster.Environment()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	for _, pattern := range want {
		if !regexp.MustCompile("(?m)" + pattern).Match(out) {
			t.Errorf("want %q in:\n%s", pattern, out)
		}
	}
	return string(out)
}
