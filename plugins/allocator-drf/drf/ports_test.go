package drf

import (
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// A tenant with a tiny quota always has the lowest share. It starts a short task with each offer, so it never comes last.
func TestTinyQuotaCantKeepThePorts(t *testing.T) {
	t.Parallel()
	for _, suppressed := range []bool{false, true} {
		w := newWorld(t)
		w.frameworkOf("victim", "busy", "a")
		w.agent("x", "cpus:4;mem:4000")
		w.one()
		w.quota("b", "", "cpus:0.1;mem:32")
		w.frameworkOf("tenant", "tiny", "b")
		w.agent("y", "cpus:4;mem:4000;ports:[31000-32000]")
		var turns []time.Duration
		for began := w.now; w.now.Sub(began) < 3*grace; {
			for _, p := range w.tick() {
				if p.Framework == "tiny" {
					w.recover(p, p.Resources, nil)
					continue
				}
				if w.decline(p, 0); countPorts(p.Resources) > 0 {
					turns = append(turns, w.now.Sub(began))
				}
				if suppressed {
					f := scheduler("busy", "a")
					f.Principal, f.Suppressed = "victim", []string{"a"}
					w.update(allocator.FrameworkChanged{Framework: f})
				}
			}
		}
		if suppressed && len(turns) > 0 {
			t.Errorf("a framework that has suppressed offers got the ports after %v", turns)
		}
		if !suppressed && (len(turns) != 2 || turns[0] < grace) {
			t.Errorf("the victim got the ports after %v, want about every %v", turns, grace)
		}
	}
}
