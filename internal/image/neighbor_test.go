//go:build linux

package image_test

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// Unless an overlay is volatile, unmounting it waits until all tasks' files have reached the disk.
func TestOverlayIsVolatile(t *testing.T) {
	t.Parallel()
	s, root := open(t, t.TempDir()), t.TempDir()
	m, err := s.Mount("container", "/", mustPull(t, s, newHub(t).push("app:1", "a")), nil)
	if err != nil {
		t.Fatal(err)
	}
	options := slices.DeleteFunc(m.Options, func(o string) bool { return o == "nodev" }) // it's a flag
	if err := unix.Mount(m.Source, root, m.Type, 0, strings.Join(options, ",")); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(root, unix.MNT_DETACH)
	mounts, err := os.ReadFile("/proc/thread-self/mounts")
	_, rest, _ := strings.Cut(string(mounts), " "+root+" ")
	line, _, _ := strings.Cut(rest, "\n")
	if err != nil || !strings.Contains(line, ",volatile") && !strings.Contains(line, "=volatile") { // newer kernels show fsync=volatile
		t.Errorf("the mount is %q: %v", line, err)
	}
}

// A task can have thousands of labels for an appc image. Encoding them for each lookup would delay other tenants' launches.
func TestLookupSkipsUnusedLabels(t *testing.T) { //nolint:paralleltest // it counts allocations
	s, labels := open(t, t.TempDir()), map[string]string{}
	for i := range 9000 {
		labels[strconv.Itoa(i)] = "x"
	}
	r := image.Request{Name: "app", Appc: &image.Appc{Labels: labels}}
	if n := testing.AllocsPerRun(3, func() { s.Cached("container", r) }); n > 1000 {
		t.Errorf("a lookup makes %v allocations", n)
	}
}

// Decoding a large configuration takes milliseconds, and other tenants need the lock.
func TestLookupDecodesWithoutLock(t *testing.T) {
	t.Parallel()
	s, name := open(t, t.TempDir()), newHub(t).push("app:1", "a")
	mustPull(t, s, name)
	s.Close() // so that nothing else takes the lock
	s.Settle()
	var locked []bool
	s.BeforeDecoding(func(is bool) { locked = append(locked, is) })
	if found := s.Cached("other", image.Request{Name: name}); found == nil || !slices.Equal(locked, []bool{false}) {
		t.Errorf("found %v; locked while decoding: %v", found, locked)
	}
}
