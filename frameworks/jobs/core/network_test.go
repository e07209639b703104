package core

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

func TestJobOnClusterWaitsForAnAgentWithTheNetwork(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "a")
	w.SetAgents(w.list())
	w.submit(`job "web" { count = 2; task { command = "x"; expose { port = 80 } } }`)
	w.pass(2)
	w.contains(w.state.Job("web").Waiting, `2 without the network "cluster"`)
	w.machines[1].Attributes[clusternet.Attribute] = "true"
	w.pass(10)
	w.equal(w.layout(), "[0 2]")
}

func TestJobOnASitesOwnNetworkNamedClusterRunsAnywhere(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "a")
	w.SetAgents(w.list())
	w.submit(`job "web" { count = 2; task { command = "x"; networks = ["cluster"] } }`)
	w.pass(10)
	w.equal(w.layout(), "[1 1]")
}
