package core

import "testing"

func TestSurviveOOMRestartsNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	for _, survives := range []bool{false, true} {
		w.submit(`job "web" { survive_oom = %t; task { command = "v1" } }`, survives)
		w.submit(`job "migrate" { type = "batch"; survive_oom = %t; task { command = "v1" } }`, survives)
		w.pass(30)
	}
	if w.launches != 2 || !w.state.Job("web").Spec().SurviveOOM {
		t.Errorf("got %d launches and the service %+v, want 2 and the new setting", w.launches, w.state.Job("web").Spec())
	}
}
