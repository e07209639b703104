//go:build linux && !cgroups2

package linux_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cgroups/cgroups"
)

// TestNothingLeaks runs containers that end in different ways, and compares this process and the machine before and after.
func TestNothingLeaks(t *testing.T) { //nolint:paralleltest // it looks at all descriptors and mounts
	r := withCgroups(t, cgroups.Config{})
	round := func(n int) {
		var ids []string
		launch := func(id, command string) {
			id += itoa(n)
			ids = append(ids, id)
			r.c.Launch(context.Background(), r.confined(id, command, 100, 32000))
		}
		launch("ok", "true")
		launch("fails", "exit 1")
		launch("leaves-children", "sleep 1000 & setsid sleep 1000 &")
		launch("mounts", "mount -t tmpfs none /mnt")
		launch("oom", "exec tail /dev/zero")
		launch("destroyed", "sleep 1000")
		launch("destroyed-early", "sleep 1000")
		r.c.Destroy(context.Background(), ids[len(ids)-1])
		r.c.Destroy(context.Background(), ids[len(ids)-2])
		for _, id := range ids {
			for {
				if _, ok := r.next(id).(containerizer.Cleaned); ok {
					break
				}
			}
			r.c.Destroy(context.Background(), id)
		}
	}
	round(0)
	before := holdings(t, r)
	for n := range 5 {
		round(n + 1)
	}
	// Only what is new counts, because what earlier tests left behind can go away at any time.
	var added []string
	defer func() { t.Logf("new: %q", added) }()
	until(t, "there are no new descriptors, mounts or processes", func() bool {
		added = slices.DeleteFunc(holdings(t, r), func(h string) bool { return slices.Contains(before, h) })
		return len(added) == 0
	})
	until(t, "no file or cgroup is left", func() bool {
		left, err := os.ReadDir(filepath.Join(r.config.RuntimeDir, r.config.Instance))
		return err == nil && len(left) == 0 && len(r.cgroupsLeft()) == 0
	})
}

// holdings lists the mounts, and this process's descriptors and descendants, and the runtime's descriptors.
func holdings(t *testing.T, r *rig) []string {
	t.Helper()
	fds, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", r.c.(*agent).runtime().Status().PID))
	own, _ := filepath.Glob("/proc/self/fd/*")
	fds = append(fds, own...)
	if err != nil {
		t.Fatal(err)
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		t.Fatal(err)
	}
	all := slices.Collect(strings.Lines(string(mounts)))
	for _, fd := range fds {
		if target, err := os.Readlink(fd); err == nil {
			all = append(all, "descriptor "+fd+" of "+target)
		}
	}
	for _, pid := range descendants(t, os.Getpid()) {
		all = append(all, "process "+itoa(pid))
	}
	return all
}
