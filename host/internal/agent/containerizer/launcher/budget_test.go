//go:build linux

package launcher

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// A principal can launch only as many containers with large records as its budget allows. Nothing else is refused.
func TestLargeRecordsAreLimited(t *testing.T) {
	t.Parallel()
	l := &Launcher{ctx: t.Context(), containers: map[string]*container{}, config: Config{Store: forgetful{}, Budget: newSmallBudget(12 << 20)}}
	add := func(principal string, pathLength int) *container {
		volumes := map[string]sharedPath{"v": {Source: strings.Repeat("<", pathLength)}}
		c := l.newContainer("c", record{Principal: principal, Heritage: heritage{Volumes: volumes}})
		c.spec.ID = c.id
		return c
	}
	var saved []*container
	for c := add("mallory", 10_000); !errors.Is(l.save(c), containerizer.ErrNoMemory); c = add("mallory", 10_000) {
		if saved = append(saved, c); len(saved) > 100 {
			t.Fatal("the principal has 6 MB of records, which take three times as much memory")
		}
	}
	started, session := add("mallory", 10_000), add("mallory", 10_000)
	started.begin()
	session.record.Debug = true
	for name, c := range map[string]*container{
		"running": started, "session": session, "ordinary": add("mallory", 100), "unchanged": saved[0], "other tenant": add("shop", 10_000),
	} {
		if err := l.save(c); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for n, c := range saved[:3] {
		c.id = fmt.Sprint(n)
		l.containers[c.id] = c
		l.forget(c)
	}
	if err := l.save(add("mallory", 10_000)); err != nil {
		t.Errorf("after others have ended: %v", err)
	}
}

// smallBudget gives each principal limit bytes.
type smallBudget struct {
	limit int
	mu    sync.Mutex
	used  map[string]int
}

func newSmallBudget(limit int) *smallBudget {
	return &smallBudget{limit: limit, used: map[string]int{}}
}

func (b *smallBudget) Claim(principal string, bytes int) bool {
	fits := b.total(principal)+bytes <= b.limit
	if fits {
		b.Charge(principal, bytes)
	}
	return fits
}

func (b *smallBudget) Charge(principal string, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used[principal] += bytes
}

func (b *smallBudget) total(principal string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used[principal]
}
