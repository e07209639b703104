package drf

import (
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// A tenant with a tiny quota always has the lowest share. It starts a short task with each offer, so it never comes last.
func TestTinyQuotaCantKeepThePorts(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.frameworkOf("victim", "busy", "a")
	w.agent("x", "cpus:4;mem:4000")
	w.one()
	w.quota("b", "", "cpus:0.1;mem:32")
	w.frameworkOf("tenant", "tiny", "b")
	w.agent("y", "cpus:4;mem:4000;ports:[31001-31990,32001-32010]")
	began := w.now
	for _, step := range []struct {
		at     time.Duration
		victim uint64
	}{{grace / 2, 0}, {2 * grace, maxSparePorts}, {afterPorts, maxSparePorts}, {grace + afterPorts + grace/2, 0}, {2 * afterPorts, maxSparePorts}} {
		got := map[string]uint64{}
		for w.now.Sub(began) < step.at {
			for _, p := range w.tick() {
				if got[p.Framework] = countPorts(p.Resources); p.Framework == "tiny" {
					w.recover(p, p.Resources, nil)
				} else {
					w.decline(p, 0)
				}
			}
		}
		if got["busy"] != step.victim || got["tiny"] != 1000-step.victim {
			t.Errorf("after %v, the offers have %v ports, want %d for the victim and the rest for the tenant", step.at, got, step.victim)
		}
	}
}

// A tenant that holds the ports gains nothing by being short of them, too. Nor does a principal without ports block one that has a few.
func TestSparePortsGoToWhoHasFewer(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.frameworkOf("tenant", "first", "b")
	w.agent("y", "cpus:4;mem:4000;ports:[31001-32000]")
	p, ag := w.one(), w.a.agents["y"]
	used := parse(t, "ports:[31901-32000]")
	w.recover(p, used, nil)
	w.frameworkOf("victim", "second", "a")
	w.update(allocator.Allocated{Framework: "second", Agent: "y", Resources: used.Allocate("a")})
	want := map[string]uint64{"tenant": maxSparePorts, "victim": 0, "other": 0}
	for principal := range want {
		ag.notePorts(w.now, principal)
	}
	w.recover(p, parse(t, "ports:[31001-31032]"), nil)
	for principal, n := range want {
		if got := countPorts(ag.portsKeptFrom(w.now.Add(grace), principal)); got != n {
			t.Errorf("%d ports are kept from %s, want %d", got, principal, n)
		}
	}
}
