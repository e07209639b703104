//go:build linux

package oci

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Other users than root can't reach containers of the same user, whatever profile they have.
func TestForbiddenCalls(t *testing.T) {
	t.Parallel()
	for name, profile := range map[string]*specs.LinuxSeccomp{
		"none":   nil,
		"allows": {DefaultAction: specs.ActErrno, Syscalls: []specs.LinuxSyscall{{Names: []string{"setns"}, Action: specs.ActAllow}, {Names: []string{"read", "keyctl"}, Action: specs.ActAllow}}},
		"open":   {DefaultAction: specs.ActAllow, Syscalls: []specs.LinuxSyscall{{Names: []string{"reboot"}, Action: specs.ActErrno}}},
	} {
		limits := isolator.Confinement{UID: 1}
		if profile != nil {
			text, err := json.Marshal(profile)
			if err != nil {
				t.Fatal(err)
			}
			limits.Seccomp = string(text)
		}
		got, err := seccompOf(limits)
		if err != nil {
			t.Fatal(err)
		}
		for _, call := range calls {
			action := got.DefaultAction
			for _, rule := range got.Syscalls {
				if slices.Contains(rule.Names, call) {
					action = rule.Action
				}
			}
			if action != specs.ActErrno {
				t.Errorf("%s: the action for %s is %s", name, call, action)
			}
		}
		if limits.UID = 0; profile == nil {
			if got, err := seccompOf(limits); got != nil || err != nil {
				t.Errorf("root gets the profile %+v, %v", got, err)
			}
		}
	}
}

// No cgroup counts the buffers of performance events, so a task needs a profile that allows them.
func TestNoPerformanceEvents(t *testing.T) {
	got, err := seccompOf(isolator.Confinement{UID: 65534, NoUserNamespaces: true})
	if err != nil || !slices.ContainsFunc(got.Syscalls, func(rule specs.LinuxSyscall) bool {
		return slices.Contains(rule.Names, "perf_event_open") && rule.Action == specs.ActErrno
	}) {
		t.Errorf("got %+v, %v", got, err)
	}
}

// The plugin and the holder copy a command several times, and no task is charged for that memory.
func TestLongCommand(t *testing.T) {
	t.Parallel()
	for n, fits := range map[int]bool{2: true, 3: false} {
		long := slices.Repeat([]string{strings.Repeat("x", 100<<10)}, n)
		for _, s := range []isolator.Spec{{Args: long}, {Env: long}, {Path: long[0], Env: long[1:]}} {
			if _, err := newContainer(runtime{}, t.TempDir(), isolator.LaunchRequest{Spec: s}); (err == nil) != fits {
				t.Errorf("%d arguments and %d variables of 100 KiB: %v", len(s.Args), len(s.Env), err)
			}
		}
	}
}

// crun removes the restrictions of the machine's /dev, too, unless the bundle names them.
func TestDevKeepsFlags(t *testing.T) {
	t.Parallel()
	c := Container{Spec: specs.Spec{Mounts: systemMounts(false, isolator.Confinement{})}}
	inHolder(func() {
		err := unix.Unshare(unix.CLONE_NEWNS)
		if err == nil {
			err = unix.MountSetattr(unix.AT_FDCWD, "/dev", 0, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_NOEXEC})
		}
		if err == nil {
			err = c.keepFlags()
		}
		if dev := c.Spec.Mounts[1]; err != nil || !slices.Contains(dev.Options, "noexec") {
			t.Errorf("the bundle has %v, %v", dev, err)
		}
	})
}

// The runtime gets an overlay as a bind mount, and newer versions of runc refuse one that has the options of a file system.
func TestOverlayOptionsStayWithTheHolder(t *testing.T) {
	t.Parallel()
	c := &Container{Spec: specs.Spec{Linux: &specs.Linux{}}, Root: root{Mounts: []isolator.Mount{{Type: "overlay"}}}}
	err := c.addMounts([]isolator.Mount{{Destination: "/dev/image", Type: "overlay", Options: []string{"nodev", "volatile", "lowerdir=/a", "workdir=/b"}}})
	if err != nil || len(c.Spec.Mounts) != 1 || !slices.Equal(c.Spec.Mounts[0].Options, []string{"rbind", "nodev"}) {
		t.Errorf("got %+v, %v", c.Spec.Mounts, err)
	}
}

// A task can choose a path that leads through its own links. The plugin would follow them for seconds, even after the launch was killed.
func TestRefusalFollowsNoLinks(t *testing.T) { //nolint:paralleltest // it counts allocations
	dir := t.TempDir()
	if err := os.Symlink(strings.Repeat("../"+filepath.Base(dir)+"/", 100), dir+"/link"); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/proc/self/root" + dir + "/link", "/dev/fd/../root" + dir + "/link"} {
		c := &Container{}
		if n := testing.AllocsPerRun(1, func() { _ = c.refusal(path) }); n > 50 || c.refusal(path) == "" {
			t.Errorf("%s: got the refusal %q after %v allocations, want one after a few", path, c.refusal(path), n)
		}
	}
}
