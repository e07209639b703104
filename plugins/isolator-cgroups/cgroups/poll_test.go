//go:build linux

package cgroups

import "testing"

// A watch is stopped twice if its cgroup was removed. Another container's watch may have the same descriptor by then.
func TestStoppingAgainLeavesOtherWatches(t *testing.T) { // not parallel, so that the descriptor is reused
	p, err := newEventPoll()
	if err != nil {
		t.Fatal(err)
	}
	defer p.epoll.Close()
	watch := func() (stop func()) {
		_, stop, err := p.watch("/proc/self/mountinfo") // it can be polled like a cgroup's files
		if err != nil {
			t.Fatal(err)
		}
		return stop
	}
	stopFirst := watch()
	stopFirst()
	defer watch()()
	stopFirst()
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.watched) != 1 {
		t.Error("the second watch has ended, too")
	}
}
