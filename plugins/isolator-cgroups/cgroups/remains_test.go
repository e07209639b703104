//go:build linux

package cgroups

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// prepareFor prepares a container of a principal.
func (r *fixture) prepareFor(principal, id string, mem resource.Scalar) *confined {
	r.t.Helper()
	s := r.spec(id, 1000, mem)
	s.Principal = principal
	return r.prepare(s)
}

// stay starts a container that does nothing.
func (r *fixture) stay(principal string, mem resource.Scalar) *confined {
	r.t.Helper()
	c := r.prepareFor(principal, principal+"-stays", mem)
	c.run("exec sleep 1000")
	return c
}

// finish runs a container to its end. It gets the files from descriptor 3 on.
func (r *fixture) finish(principal, script string, files ...*os.File) {
	r.t.Helper()
	c := r.prepareFor(principal, principal+"-ends", 256_000)
	c.files = files
	c.run(script)
	if err := c.command.Wait(); err != nil {
		r.t.Fatal(err)
	}
	c.clean()
}

func mustHaveRemains(t *testing.T, watch <-chan isolator.Limitation) {
	t.Helper()
	if l, _ := receive(t, watch); l.Reason != isolator.LimitationMemory || !strings.Contains(l.Message, "ended tasks of mallory have left") {
		t.Errorf("got %+v", l)
	}
}

// recover restarts the plugin, which then learns about these containers. It returns the others.
func (r *fixture) recover(known ...isolator.Container) []isolator.Container {
	r.t.Helper()
	r.restart()
	unknown, err := r.i.Recover(r.t.Context(), isolator.RecoverRequest{Instance: r.instance, Containers: known})
	if err != nil {
		r.t.Fatal(err)
	}
	return unknown
}

// keep returns a descriptor as a file that stays open until the test ends.
func keep(t *testing.T, fd int, err error) *os.File {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	file := os.NewFile(uintptr(fd), "left")
	t.Cleanup(func() { _ = file.Close() })
	return file
}

func memoryFile(t *testing.T) *os.File {
	fd, err := unix.MemfdCreate("left", unix.MFD_CLOEXEC)
	return keep(t, fd, err)
}

// largePipes take 1 MiB each.
func largePipes(t *testing.T, n int) (out []*os.File) {
	for range n {
		var ends [2]int
		err := unix.Pipe2(ends[:], unix.O_CLOEXEC)
		keep(t, ends[0], err)
		_, err = unix.FcntlInt(uintptr(ends[1]), unix.F_SETPIPE_SZ, 1<<20)
		out = append(out, keep(t, ends[1], err))
	}
	return out
}

func largeSocket(t *testing.T) *os.File {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	keep(t, ends[0], err)
	return keep(t, ends[1], unix.SetsockoptInt(ends[1], unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 128<<20))
}

const fill = "exec dd if=/dev/zero bs=1M count=80 >&3"

// Memory that outlives its task counts toward the other tasks of the same tenant.
func TestRemains(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(r *fixture){
		"file":   func(r *fixture) { r.finish("mallory", fill, memoryFile(r.t)) },
		"socket": func(r *fixture) { r.finish("mallory", fill, largeSocket(r.t)) },
		"small pipes": func(r *fixture) {
			paid := r.prepareFor("mallory", "pays", 256_000) // until all are there
			for _, pipe := range largePipes(r.t, 24) {
				r.finish("mallory", "exec dd if=/dev/zero bs=1000k count=1 >&3", pipe)
			}
			paid.clean()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newFixture(t)
			r.i.free, r.i.slab = 8<<20, func() int64 { return 1 << 20 } // this machine's caches may be larger than the remains
			spared := []<-chan isolator.Limitation{r.stay("shop", 4_000).watch(t.Context()), r.stay("db", 128_000).watch(t.Context())}
			holder := r.stay("mallory", 4_000)
			r.finish("db", fill, memoryFile(t))
			watch := holder.watch(t.Context())
			leave(r)
			mustHaveRemains(t, watch)
			for n, watch := range spared {
				if len(watch) > 0 {
					t.Errorf("container %d: %+v", n, <-watch)
				}
			}
		})
	}
}

// Others can keep a tenant's memory in use, too. So its tasks are killed only if memory is short.
func TestRemainsAreToleratedWhileMemoryIsPlenty(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.i.plenty = 0
	watch := r.stay("shop", 4_000).watch(t.Context())
	r.finish("shop", fill, memoryFile(t))
	select {
	case l := <-watch:
		t.Errorf("got %+v", l)
	case <-time.After(2 * graceChecks * auditInterval):
	}
}

// A client can keep a server's buffers full after the server has ended, just by not reading.
func TestNetworkBuffersArentRemains(t *testing.T) {
	t.Parallel()
	for name, files := range map[string]map[string]string{
		"version 1": {"memory.usage_in_bytes": "1000", "memory.kmem.tcp.usage_in_bytes": "5000"},
		"version 2": {"memory.current": "6000", "memory.stat": "sock 5000\n"},
	} {
		folder := t.TempDir()
		for file, text := range files {
			if err := os.WriteFile(filepath.Join(folder, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := held(folder); got != 1000 {
			t.Errorf("%s: %d bytes count, want 1000", name, got)
		}
	}
}

// Tasks that are too young to be watched can't hold remains either.
func TestRemainsOfUnwatched(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	holder := r.stay("mallory", 4_000)
	r.finish("mallory", fill, memoryFile(t))
	until(t, "the holder is killed", func() bool { return holder.file("memory", "cgroup.procs") == "" })
}

// A new plugin finds the remains, also if a container of an earlier release holds them.
func TestRemainsAfterRestart(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	old := r.stay("", 4_000)
	old.Handle = isolator.Handle{HandleVersion: 1, Data: []byte(`{"root":"mezzo","tenant":"mallory","memory":4194304}`)}
	r.recover(old.Container)
	watch := old.watch(t.Context())
	r.finish("mallory", fill, memoryFile(t))
	mustHaveRemains(t, watch)

	r = newFixture(t)
	holder := r.stay("mallory", 4_000)
	r.restart() // this plugin doesn't know the holder, so it leaves the rest to the next one
	r.finish("mallory", fill, memoryFile(t))
	r.recover(holder.Container)
	mustHaveRemains(t, holder.watch(t.Context()))
}

// What running tasks use beyond their requests isn't remains, and neither are cached files.
func TestNoRemains(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	s := r.spec("bursts", 1000, 4_000)
	s.Principal, s.Limits = "shop", map[string]resource.Limit{"mem": resource.Infinite()}
	c := r.prepare(s)
	c.files = []*os.File{memoryFile(t)}
	c.run(fill)
	if err := c.command.Wait(); err != nil {
		t.Fatal(err)
	}
	var fs unix.Statfs_t
	if dir := t.TempDir(); unix.Statfs(dir, &fs) == nil && fs.Type != unix.TMPFS_MAGIC && fs.Type != unix.RAMFS_MAGIC {
		r.finish("shop", fmt.Sprintf("exec dd if=/dev/zero bs=1M count=80 of=%s/file", dir))
	}
	a := r.i.accounts.byContainer[group{root: r.config.Root, instance: r.instance, id: c.ID}.path()]
	if b := r.i.balance(a.group, r.i.claims(a)); b.held < 80<<20 || b.excess > 0 {
		t.Errorf("got %+v", b)
	}
}

// Containers in a principal's cgroup are found without their handles, and the cgroup goes with the last one, even after a crash.
func TestAccountsAreRemoved(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	known, lost, bare := r.stay("shop", 4_000), r.prepareFor("shop", "lost", 4_000), r.stay("db", 4_000)
	crashed := r.i.hierarchy.memory(group{root: r.config.Root, instance: r.instance, account: accountName("crashed")})
	if err := os.Mkdir(crashed, 0o755); err != nil {
		t.Fatal(err)
	}
	bare.Handle = isolator.Handle{}
	unknown := r.recover(known.Container, bare.Container)
	if len(unknown) != 1 || unknown[0].ID != lost.ID {
		t.Fatalf("the unknown containers are %+v", unknown)
	}
	lost.Container = unknown[0]
	lost.clean()
	bare.clean()
	if left, _ := filepath.Glob(filepath.Dir(crashed) + "/" + accountPrefix + "*"); len(left) != 1 || known.file("memory", "cgroup.procs") == "" {
		t.Errorf("the principals' cgroups are %v", left)
	}
	known.clean()
	if left := r.left(); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

// shrunk prepares a container that requests all of the machine's memory at first, and then 4 MB.
func (r *fixture) shrunk(principal string) *confined {
	r.t.Helper()
	c := r.prepareFor(principal, principal+"-shrinks", resource.Scalar(r.i.machine>>20*1000))
	c.request(4_000)
	return c
}

func (c *confined) request(mem resource.Scalar) {
	t := c.r.t
	t.Helper()
	if err := c.r.i.Update(t.Context(), isolator.UpdateRequest{Container: c.Container, Resources: given(t, 1000, mem, false)}); err != nil {
		t.Fatal(err)
	}
}

// After a restart, the room for remains comes from what containers request now, not from what they requested at their start.
func TestRecoverRequests(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	shrunk, grown, tiny := r.shrunk("mallory"), r.prepareFor("shop", "grows", 4_000), r.prepareFor("db", "tiny", 4_000)
	grown.request(128_000)
	r.recover(shrunk.Container, grown.Container, tiny.Container)
	wanted := map[*confined]int64{shrunk: minMemory, grown: 128 << 20, tiny: 4 << 20}
	if !hasSoftLimits(t) { // a hard limit can be above the request, so it doesn't prove growth
		wanted[grown] = 4 << 20
	}
	for c, want := range wanted {
		if got := r.i.claims(r.i.accounts.byContainer[group{root: r.config.Root, instance: r.instance, id: c.ID}.path()])[0].memory; got != want {
			t.Errorf("container %s counts as %d MB, want %d", c.ID, got>>20, want>>20)
		}
	}
}
