package daemon

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/durable"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/runstore"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// deleting is a containerizer that needs an hour to delete a task's files, and then deletes its checkpoint.
type deleting struct {
	containerizer.Containerizer

	store containerizer.Store
	done  chan error
}

func (d deleting) Close() error {
	time.Sleep(time.Hour)
	d.done <- d.store.Delete("task")
	return nil
}

// An agent that stops doesn't keep the next one waiting. The last one finishes its work, because nobody else will.
func TestStoppingAgentLeavesSlowWork(t *testing.T) {
	t.Parallel()
	for _, last := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			a := &agentDaemon{conf: &config.Agent{RuntimeDir: t.TempDir()}}
			a.Log = slog.New(slog.DiscardHandler)
			var err error
			if a.durable, err = durable.Open(t.TempDir()); err == nil {
				a.runs, _, err = runstore.Open(t.TempDir(), runstore.Options{Instance: a.durable.Instance(), Boot: "boot", Log: a.Log})
			}
			if err != nil {
				t.Fatal(err)
			}
			d := deleting{store: a.runs.Containers(), done: make(chan error, 1)}
			a.containers, a.last = d, last
			if err := a.closeState(); err != nil || (len(d.done) > 0) != last {
				t.Errorf("the last agent: %v, waited: %v, error: %v", last, len(d.done) > 0, err)
			}
			if err := <-d.done; errors.Is(err, runstore.ErrClosed) {
				t.Error("the store was closed before the containerizer")
			}
			_ = a.closeStores() // as the process's exit would
		})
	}
}
