//go:build linux && !cgroups2

package linux_test

import (
	"errors"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// limited returns a container that sets its own limits before it executes a program.
func (r *rig) limited(id, program string, args ...string) containerizer.Spec {
	s := r.shell(id, "")
	s.User, s.Rlimits = "nobody", []containerizer.Rlimit{{Type: "RLIMIT_CORE"}}
	s.Command = containerizer.Command{Value: program, Arguments: append([]string{program}, args...)}
	return s
}

func TestStageSearchesPath(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	closed := t.TempDir()
	if err := os.WriteFile(filepath.Join(closed, "echo"), []byte("#!/bin/sh\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	for id, c := range map[string]struct{ path, program, want string }{
		"later":     {"/missing::/etc/passwd:" + closed + ":/bin", "echo", "word\n"},
		"denied":    {closed + ":/missing", "echo", "mezzo-init: Failed to execute 'echo': permission denied\n"},
		"missing":   {"/bin", "missing", "mezzo-init: Failed to execute 'missing': no such file or directory\n"},
		"long":      {"/bin", strings.Repeat("x", 5000), "x': file name too long\n"},
		"with-path": {"/missing", "/bin/echo", "word\n"},
	} {
		s := r.limited(id, c.program, "word")
		s.Command.Environment = []containerizer.Variable{{Name: "PATH", Value: c.path}}
		if status, stdout, stderr := r.runToEnd(s); !strings.HasSuffix(stdout+stderr, c.want) || (status == 0) != (stderr == "") {
			t.Errorf("%s: status %d, stdout %q, stderr %.200q", id, status, stdout, stderr)
		}
	}
}

// A task can't use its PATH to find out which files are in a folder that it can't enter.
func TestPathIsSearchedAsTheUser(t *testing.T) {
	t.Parallel()
	r, closed := newRig(t), t.TempDir()
	if err := errors.Join(os.Chmod(closed, 0o700), os.WriteFile(filepath.Join(closed, "present"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"present", "absent"} {
		s := r.shell(name, "")
		s.User = "nobody"
		s.Command = containerizer.Command{Value: name, Environment: []containerizer.Variable{{Name: "PATH", Value: closed}}}
		if _, _, stderr := r.runToEnd(s); !strings.HasSuffix(stderr, ": permission denied\n") {
			t.Errorf("%s: got %q, want permission denied", name, stderr)
		}
	}
}

// Go raises the limit on open files in mezzo-init. Commands still get the agent's.
func TestStageKeepsFileLimit(t *testing.T) {
	var had syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &had); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 1000, Max: had.Max}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &had) })
	r := newRig(t)
	if _, stdout, stderr := r.runToEnd(r.limited("files", "/bin/sh", "-c", "ulimit -Sn")); stdout != "1000\n" {
		t.Errorf("got %q and %q", stdout, stderr)
	}
}

func TestIgnoredSignalsAreNotInherited(t *testing.T) {
	signal.Ignore(syscall.SIGTTIN)
	t.Cleanup(func() { signal.Reset(syscall.SIGTTIN) })
	r := newRig(t)
	const command = "grep SigIgn /proc/self/status"
	for _, s := range []containerizer.Spec{r.shell("plain", command), r.limited("limited", "/bin/sh", "-c", command)} {
		if _, stdout, _ := r.runToEnd(s); stdout != "SigIgn:\t0000000000000000\n" {
			t.Errorf("%s: %s", s.ID, stdout)
		}
	}
}

// The process that enters a container has descriptors of the machine's folders. A program's path can't lead through them.
func TestStageClosesDescriptors(t *testing.T) {
	t.Parallel()
	r := withNames(t)
	r.launch(r.shell("image", "exec sleep 1000"))
	var path []string
	for fd := 3; fd < 30; fd++ {
		path = append(path, "/proc/self/fd/"+itoa(fd)+"/../etc")
	}
	s := debug("image", "through", "")
	s.Command = containerizer.Command{
		Value: "debian_version", Environment: []containerizer.Variable{{Name: "PATH", Value: strings.Join(path, ":")}},
	}
	if got := r.exec(s); !strings.Contains(got, "no such file") {
		t.Errorf("got %q", got)
	}
}
