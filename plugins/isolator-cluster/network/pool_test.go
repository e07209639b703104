//go:build linux

package network

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

var errUsedUp = errors.New("used up")

// upTo returns a callback for pool.take that supplies at most the given number of blocks. Each block has four addresses.
func upTo(most int) func(needed int) ([]netip.Prefix, error) {
	return func(needed int) (blocks []netip.Prefix, err error) {
		for n := 0; 4*n < needed; n++ {
			if n == most {
				return nil, errUsedUp
			}
			blocks = append(blocks, netip.MustParsePrefix(fmt.Sprintf("10.0.%d.0/30", n)))
		}
		return blocks, nil
	}
}

func TestPoolPicksTheAddressThatWasFreeTheLongest(t *testing.T) {
	t.Parallel()
	p := newPool()
	p.reserve("running", lease.Group{}, netip.MustParseAddr("10.0.0.2"))
	p.recoverReleased(map[netip.Addr]time.Time{
		netip.MustParseAddr("10.0.0.0"): time.Now().Add(-time.Minute), netip.MustParseAddr("10.0.0.1"): time.Now().Add(-time.Hour),
	})
	for _, want := range []string{"10.0.0.3", "10.0.0.1", "10.0.0.0", "10.0.0.3"} {
		if got, err := p.take("short", lease.Group{}, upTo(1)); err != nil || got.String() != want {
			t.Fatalf("got %s, %v, want %s", got, err, want)
		}
		p.release("short")
	}
}

func TestPoolGivesEachAddressOnce(t *testing.T) {
	t.Parallel()
	const blocks = 25
	p := newPool()
	var launches sync.WaitGroup
	var given sync.Map
	for n := range 4 * blocks {
		launches.Go(func() {
			address, err := p.take(fmt.Sprint(n), lease.Group{}, upTo(blocks))
			if other, twice := given.LoadOrStore(address, n); err != nil || twice {
				t.Errorf("containers %d and %v got %s, %v", n, other, address, err)
			}
		})
	}
	launches.Wait()
	if address, err := p.take("late", lease.Group{}, upTo(blocks)); !errors.Is(err, errUsedUp) {
		t.Errorf("a full pool returns %s, %v", address, err)
	}
}

func TestReleasedAddressesAreForgottenAfterADay(t *testing.T) {
	t.Parallel()
	p, s := newPool(), store{t.TempDir()}
	if err := os.Mkdir(filepath.Join(s.dir, releasedFolder), 0o700); err != nil {
		t.Fatal(err)
	}
	s.noteReleased(netip.MustParseAddr("10.64.0.1"))
	p.recoverReleased(s.released())
	for day, want := range []int{1, 0} {
		s.forgetReleased(p.expire(time.Now().Add(time.Duration(day) * 25 * time.Hour)))
		if stored := s.released(); len(stored) != want || len(p.released) != want {
			t.Errorf("day %d: got %v on disk and %v in memory, want %d each", day, stored, p.released, want)
		}
	}
}
