//go:build linux

package cni

import (
	"context"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A look at the machine takes time and memory for each socket. So the second look at a suspect is shared, too.
func TestSecondLookIsShared(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.config.Ports = &Ports{Only: "1-65535", Interval: time.Hour}
	f.restart()
	c := isolator.Container{ID: "suspect", Instance: f.instance}
	if _, err := f.i.Prepare(t.Context(), isolator.Spec{Container: c}); err != nil {
		t.Fatal(err)
	}
	if err := f.i.saveTenant(c, tenant{PIDs: "ended"}); err != nil {
		t.Fatal(err)
	}
	l := &f.i.listeners
	l.at, l.ports = time.Now().Add(-time.Second), map[string]resource.Ranges{"ended": {{Begin: 80, End: 80}}}
	if stray, _ := f.i.strayPorts(t.Context(), c); len(stray) > 0 {
		t.Errorf("it's blamed for the ports %s of an earlier look", stray)
	}
	if len(l.ports["ended"]) > 0 {
		t.Error("other containers don't get the result of the second look")
	}
}

// A task can stall the scan of its processes. That must not delay the ends of other tasks.
func TestStuckLookDoesntHoldUpWatchers(t *testing.T) {
	t.Parallel()
	l := &listeners{scanning: make(chan struct{})}
	ended, stop := context.WithCancel(t.Context())
	stop()
	if ports := l.of(ended, "ended", time.Now()); len(ports) > 0 || !l.at.IsZero() {
		t.Errorf("got the ports %s from a look at %v; want no look", ports, l.at)
	}
}
