//go:build linux

package lan

import (
	"os/exec"
	"strings"
	"testing"
)

// runChecked runs a script after the checks, with a /run of its own.
func runChecked(t *testing.T, script string) (string, error) {
	t.Helper()
	script = "mount -t tmpfs tmpfs /run; cd /run" + sourceCopy("lan/testdata/checks.sh", checks) + script
	out, err := exec.CommandContext(t.Context(), "unshare", "--mount", "bash", "-ec", script).CombinedOutput()
	return string(out), err
}

func TestNegativeChecks(t *testing.T) {
	t.Parallel()
	for check, passes := range map[string]bool{
		`lacks secret echo public`:                     true,
		`lacks '^' true`:                               true,
		`lacks secret echo secret`:                     false,
		`lacks secret sh -c 'echo secret >&2'`:         false,
		`lacks secret false`:                           false,
		`lacks secret cat missing`:                     false,
		`lacks '(' echo public`:                        false,
		`refused denied sh -c 'echo denied; exit 1'`:   true,
		`refused denied echo denied`:                   false,
		`refused denied sh -c 'echo time-out; exit 1'`: false,
	} {
		if out, err := runChecked(t, check+"\necho went on"); (err == nil) != passes {
			t.Errorf("%s: got %v, want it to pass: %t\n%s", check, err, passes, out)
		}
	}
}

func TestFailureNamesFileAndLine(t *testing.T) {
	t.Parallel()
	out, err := runChecked(t, Source(t, "testdata/failing.sh"))
	want := "failed: cat missing\n  at testdata/failing.sh:3\n  at testdata/failing.sh:6\n"
	if err == nil || !strings.HasPrefix(out, want) {
		t.Errorf("got %v and:\n%s\nwant a failure and:\n%s", err, out, want)
	}
}
