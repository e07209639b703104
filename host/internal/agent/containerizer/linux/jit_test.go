//go:build linux && cgroups2

package linux_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
)

// Any task can use up the memory for compiled filters. Others still start with their seccomp profiles, even with one that denies the calls
// for dropping rights. They keep none of the capabilities that this takes.
func TestProfileWithoutRoomForFilters(t *testing.T) { //nolint:paralleltest // the limit is the whole machine's
	if os.Getenv("MEZZO_TEST_CGROUP2") == "" {
		t.Fatal("this test changes the machine's settings: run it with scripts/cgroup2")
	}
	const limit = "/proc/sys/net/core/bpf_jit_limit"
	had, err := os.ReadFile(limit)
	if err == nil {
		err = os.WriteFile(limit, []byte("1"), 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.WriteFile(limit, had, 0) })
	folder := t.TempDir()
	const profile = `{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"names": ["setgroups", "capset"], "action": "SCMP_ACT_ERRNO"}]}`
	if err := os.WriteFile(filepath.Join(folder, "strict.json"), []byte(profile), 0o644); err != nil {
		t.Fatal(err)
	}
	r := newRig(t, func(c *launcher.Config) { c.Privileges.SeccompDir, c.Privileges.NoNewPrivs = folder, true })
	for id, c := range map[string]struct {
		user     string
		bounding []string
		has      string
	}{
		"user":         {"nobody", nil, "0000000000000000"},
		"limited-user": {"nobody", []string{"CAP_KILL"}, "0000000000000000"},
		"limited-root": {"root", []string{"CAP_KILL"}, "0000000000000020"},
	} {
		spec := r.shell(id, "cat /proc/$$/status; true")
		spec.User, spec.Linux = c.user, containerizer.Linux{SeccompProfile: "strict.json", Bounding: c.bounding}
		if _, stdout, stderr := r.runToEnd(spec); !strings.Contains(stdout, "CapPrm:\t"+c.has) {
			t.Errorf("%s: stdout %q, stderr %q", id, stdout, stderr)
		}
	}
}
