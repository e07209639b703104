package loop

import (
	"runtime"
	"testing"
	"weak"
)

// An event can have 16 MiB, and a tenant can keep its backlog from ever becoming empty.
func TestBacklogFreesWhatItHasDone(t *testing.T) {
	t.Parallel()
	type event [1 << 10]byte
	var backlog Backlog[*event]
	budget := NewBudget(1000, 1<<20)
	first := new(event)
	handled := weak.Make(first)
	backlog.Wait(first)
	backlog.Wait(new(event))
	backlog.Continue(budget, func(*event) { budget.End() })
	if runtime.GC(); handled.Value() != nil {
		t.Error("an event that was handled is still in memory")
	}
	if n := backlog.Waiting(); n != 1 {
		t.Errorf("%d events wait, want 1", n)
	}
}
