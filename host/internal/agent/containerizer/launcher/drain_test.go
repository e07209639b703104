//go:build linux

package launcher_test

import (
	"context"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// AwaitCleanup waits for an isolator that is still cleaning up, but not for a container that runs.
func TestAwaitCleanup(t *testing.T) {
	t.Parallel()
	f := newFake("one")
	cleaning, release := make(chan struct{}), make(chan struct{})
	f.onCleanup = func() {
		close(cleaning)
		<-release
	}
	r := newRig(t, f)
	returnsWithin := func(d time.Duration) bool {
		ctx, cancel := context.WithTimeout(t.Context(), d)
		defer cancel()
		r.l.AwaitCleanup(ctx)
		return ctx.Err() == nil
	}
	r.launch("c1")
	next[containerizer.Started](r)
	if !returnsWithin(20 * time.Second) {
		t.Error("it waited for a container that runs")
	}

	f.end("c1") <- isolator.ExitStatus{Known: true}
	<-cleaning
	if returnsWithin(100 * time.Millisecond) {
		t.Error("it returned while the isolator was cleaning up")
	}
	close(release)
	if !returnsWithin(20*time.Second) || !f.noted("one.Cleanup c1") {
		t.Errorf("it didn't return after the cleanup; calls: %q", f.called())
	}
}
