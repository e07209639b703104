package launcher

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
)

// A task that holds a lease on its cached file can't make the cache wait for it.
func TestLeaseOnCachedFile(t *testing.T) {
	opened, err := openCache(t.TempDir(), 100, &fetcher.Counts{})
	if err != nil {
		t.Fatal(err)
	}
	c := &testCache{t: t, cache: opened, downloads: map[string]int{}}
	if _, err := c.read("uri"); err != nil {
		t.Fatal(err)
	}
	held, err := os.Open(c.entries[newCacheKey("", uint32(os.Geteuid()), "uri")].path)
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	if _, err := unix.FcntlInt(held.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		t.Fatal(err)
	}
	if _, err := c.read("uri"); !errors.Is(err, unix.EWOULDBLOCK) {
		t.Errorf("got %v, want an error instead of waiting", err)
	}
}
