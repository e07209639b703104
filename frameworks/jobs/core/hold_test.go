package core

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// The first version never becomes stable, so the update releases its hold. The rollback then keeps its instance.
func TestRollbackRegainsTheHold(t *testing.T) {
	w := guarded(t)
	w.submit("%s", service("db", 1, "v1", localVolume, ""))
	w.pass(3)
	w.submit("%s", service("db", 1, "v2", "", `constraint "rack" { is = "none" }`))
	w.pass(1)
	wantSame(w, len(w.state.Job("db").Holds), 0)
	w.done(w.Rollback("db", job.Rollback{Version: 1}))
	w.pass(1)
	wantSame(w, w.launches, 1)
	wantSame(w, len(w.state.Job("db").Holds), 1)
	w.checkStore()
}
