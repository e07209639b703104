//go:build linux

package cgroups

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A file in memory that outlives its task counts toward the other tasks of the same tenant, until it's closed.
func TestRemains(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	start := func(id, principal string, mem resource.Scalar, script string) *confined {
		s := r.spec(id, 1000, mem)
		s.Principal = principal
		c := r.prepare(s)
		c.run(script)
		return c
	}
	leave := func(principal string) (*confined, *os.File) {
		fd, err := unix.MemfdCreate("left", unix.MFD_CLOEXEC)
		if err != nil {
			t.Fatal(err)
		}
		file := os.NewFile(uintptr(fd), "left")
		t.Cleanup(func() { _ = file.Close() })
		c := start(principal+"-ended", principal, 128_000, fmt.Sprintf("dd if=/dev/zero of=/proc/%d/fd/%d bs=1M count=80", os.Getpid(), fd))
		if err := c.command.Wait(); err != nil {
			t.Fatal(err)
		}
		c.clean()
		return c, file
	}
	const stay = "exec sleep 1000"
	spared := []<-chan isolator.Limitation{start("shop", "shop", 4_000, stay).watch(t.Context()), start("db", "db", 128_000, stay).watch(t.Context())}
	holder := start("holder", "mallory", 4_000, stay).watch(t.Context())
	paid, file := leave("db")
	leave("mallory")
	if l, _ := receive(t, holder); l.Reason != isolator.LimitationMemory || !strings.Contains(l.Message, "ended tasks of mallory have left") {
		t.Errorf("got %+v", l)
	}
	_ = file.Close()
	until(t, "the cgroup of the closed file is removed", func() bool { return missing(paid.plan.CgroupPaths[0]) })
	for n, watch := range spared {
		if len(watch) > 0 {
			t.Errorf("container %d: %+v", n, <-watch)
		}
	}
}
