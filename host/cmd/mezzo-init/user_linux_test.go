package main

import (
	"errors"
	"os"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/internal/osthread"
)

// An image's links can redirect an isolator's mount into the sandbox. The files in that mount must keep their owner.
func TestHandOverSkipsMounts(t *testing.T) { //nolint:paralleltest // another test waits for all children
	sandbox, other := t.TempDir(), t.TempDir()
	var own, mounted unix.Stat_t
	err := osthread.Run(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return err
		}
		if err := errors.Join(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""), os.Mkdir(sandbox+"/in", 0o755), unix.Chdir(sandbox)); err != nil {
			return err
		}
		return errors.Join(unix.Mount(other, "in", "", unix.MS_BIND, ""), handOver(0, 4321, 4321), unix.Stat(sandbox, &own), unix.Stat(other, &mounted))
	})
	if err != nil || own.Uid != 4321 || mounted.Uid != 0 {
		t.Errorf("the sandbox belongs to %d, and the mount to %d: %v", own.Uid, mounted.Uid, err)
	}
}

// With cgroups version 2, a session reads the image's lists outside of the task's limits, and never frees what that allocates.
func TestLookUpUserAllocatesLittle(t *testing.T) { //nolint:paralleltest // it counts all allocations
	proc, err := openRoot("/proc")
	if err != nil {
		t.Fatal(err)
	}
	defer proc.close()
	machine := accounts{proc: proc, groups: strings.Repeat("staff:x:50:\n", 50)}
	fill := func(text string) string { return strings.Repeat(text, 250_000/len(text)) }
	for name, c := range map[string]struct {
		users, groups string
		want          int // the number of groups, or 0 if the user is refused
	}{
		"repeated member": {"", "g:x:5001:" + fill("web,"), 2},
		"most groups":     {"", strings.Repeat("g:x:5001:web\n", 1000), 1001},
		"too many groups": {"", fill("::5001:web\n"), 0},
		"invalid groups":  {"", fill("::x:web\n"), 0},
		"other groups":    {"", fill("web::x:\n"), 1},
		"short lines":     {fill("web:\n"), fill("web\n"), 1},
	} {
		image, plan := t.TempDir(), &initproto.Plan{Root: &initproto.Root{User: "web"}}
		if err := errors.Join(os.Mkdir(image+"/etc", 0o755), os.WriteFile(image+"/etc/group", []byte(c.groups), 0o644),
			os.WriteFile(image+"/etc/passwd", []byte(c.users+"web:x:5000:5000::/:\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := osthread.Run(func() error {
			if err := unix.Unshare(unix.CLONE_FS); err != nil {
				return err
			}
			return errors.Join(unix.Chroot(image), lookUpUser(plan, machine))
		})
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; used > 5*imageList || len(plan.Groups) != c.want || (err != nil) != (c.want == 0) {
			t.Errorf("%s: allocated %d KiB and found %d groups, want %d groups: %v", name, used>>10, len(plan.Groups), c.want, err)
		}
	}
}
