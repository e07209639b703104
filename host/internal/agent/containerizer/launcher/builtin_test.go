//go:build linux

package launcher_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// mortal is a built-in runtime whose plugin dies, or is reloaded, during its first Start.
type mortal struct {
	*fake
	reloads bool
	unpin   func()
	first   sync.Once
	dead    atomic.Bool
}

var errDead = sdk.Errorf(sdk.Unavailable, "the plugin is down")

func (m *mortal) Down() error {
	if m.dead.Load() {
		return errDead
	}
	return nil
}

func (m *mortal) Pin(ctx context.Context) (context.Context, func()) {
	ctx, m.unpin = context.WithCancel(ctx)
	return ctx, m.unpin
}

func (m *mortal) Start(ctx context.Context, _ isolator.StartRequest) error {
	m.first.Do(func() {
		if m.dead.Store(!m.reloads); m.reloads {
			m.unpin()
		}
	})
	if ctx.Err() != nil {
		return errDead
	}
	return m.Down()
}

// If Start gets no answer, a short command may have run. Its launch mustn't count as failed, or it would run twice.
func TestExitStatusSurvivesInterruptedStart(t *testing.T) {
	t.Parallel()
	for _, reloads := range []bool{false, true} {
		m := &mortal{fake: newFake("built-in"), reloads: reloads}
		r := &rig{t: t, dir: t.TempDir(), store: &store{records: map[string][]byte{}}, runtime: m}
		r.start()
		t.Cleanup(r.close)
		m.end("c") <- isolator.ExitStatus{Code: 7, Known: true}
		r.launch("c")
		next[containerizer.Started](r)
		m.dead.Store(false)
		if e := next[containerizer.Exited](r); !e.Known || e.WaitStatus != 7<<8 {
			t.Errorf("reload: %v: got %+v", reloads, e)
		}
	}
}
