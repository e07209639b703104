//go:build linux && !cgroups2

package linux_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Reopening stdout or stderr, by any of their paths, neither truncates nor overwrites the earlier output.
func TestReopenedOutput(t *testing.T) {
	t.Parallel()
	const (
		own   = "echo 1; echo a >&2; echo 2 >/dev/stdout; echo b >/dev/stderr; echo 3 1<>/proc/self/fd/1; echo c >>/dev/fd/2; "
		first = "(echo 4 >/proc/1/fd/1; echo d >/proc/1/fd/2) >/dev/null 2>&1"
		plain = "echo 4; echo d >&2"
	)
	for _, rotation := range []isolator.Rotation{{}, {Size: 1 << 20, Files: 1}} {
		r := withNames(t, func(c *launcher.Config) { c.Rotation = rotation })
		r.launch(r.group("group"))
		for _, user := range []string{"", "nobody"} {
			for _, s := range []containerizer.Spec{
				r.shell("plain"+user, own+first), r.shell("image"+user, own+first),
				r.nested("group", "nested"+user, own+plain), r.nested("group", "nested-image"+user, own+plain),
			} {
				s.User = user
				if status, stdout, stderr := r.runToEnd(s); status != 0 || stdout != "1\n2\n3\n4\n" || stderr != "a\nb\nc\nd\n" {
					t.Errorf("%s with %+v: status %d, stdout %q, stderr %q", s.ID, rotation, status, stdout, stderr)
				}
			}
		}
	}
}

// A process that has dropped root can still open stdout, as nginx's workers do. It can't reach mezzo-init's other file descriptors.
func TestReopenedOutputAfterDroppingRoot(t *testing.T) {
	t.Parallel()
	r, _ := withImage(t, map[string]string{
		"etc/passwd": "root:x:0:0::/:/bin/sh\nweb:x:101:101::/:/bin/sh\n", "etc/group": "web:x:101:\n", "log/access": "-> /dev/stdout",
	})
	const command = "ls /proc/1/fd; ln -s / /proc/1/fd/7 2>/dev/null && echo changed; " +
		"su web -c 'id -u >/log/access; echo first >/proc/1/fd/1'; chown web /dev/stdout && echo last"
	if _, stdout, stderr := r.runToEnd(r.shell("web", command)); stdout != "1\n2\n101\nfirst\nlast\n" {
		t.Errorf("stdout %q, stderr %q", stdout, stderr)
	}
}

// Everything that a command wrote before its container was destroyed is in the output file by the time the exit is reported.
func TestOutputOfDestroyedContainers(t *testing.T) {
	t.Parallel()
	r := withNames(t)
	r.launch(r.group("group"))
	// After printing each number, the command also appends it to the file "written".
	const command = `n=0; while :; do n=$((n+1)); echo $n; echo $n >>written; done`
	for n := range 10 {
		s := r.shell(fmt.Sprint("own", n), command)
		if n%2 == 1 {
			s = r.nested("group", fmt.Sprint("nested", n), command)
		}
		r.launch(s)
		r.awaitOutput(s.ID, "\n100\n")
		r.c.Destroy(t.Context(), s.ID)
		want[containerizer.Exited](r, s.ID)
		if stdout, written := r.read(s.ID, "stdout"), r.read(s.ID, "written"); !strings.HasPrefix(stdout, written) {
			t.Errorf("%s wrote %d bytes, and its log has %d", s.ID, len(written), len(stdout))
		}
	}
}
