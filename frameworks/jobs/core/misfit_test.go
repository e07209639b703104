package core

import (
	"maps"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

const (
	inPool      = `constraint "pool" { is = "cad" }`
	absentGrace = int(fleet.AbsentGrace / time.Second)
)

// setAttribute restarts an agent with another value of an attribute. An empty value removes it.
func (w *world) setAttribute(agent int, name, value string) {
	a := &w.machines[agent]
	a.Attributes, a.Reregistered = maps.Clone(a.Attributes), true
	if a.Attributes[name] = value; value == "" {
		delete(a.Attributes, name)
	}
}

// pooled returns a world in which only the first agent is in the pool.
func pooled(t *testing.T) *world {
	w := guarded(t)
	w.setAttribute(0, "pool", "cad")
	w.pass(1)
	return w
}

func TestMisfitsMoveWithoutAGap(t *testing.T) {
	for _, more := range []string{"", "update { max_unavailable = 3 }"} {
		t.Run(more, func(t *testing.T) {
			w := pooled(t)
			w.web(3, "v1", inPool+more)
			w.pass(20)
			w.keep(3, 4)
			w.setAttribute(0, "pool", "web")
			w.setAttribute(1, "pool", "cad")
			w.pass(12)
			w.restart()
			w.pass(90)
			w.equal([]any{w.layout(), w.launches, w.state.Job("web").Waiting}, "[[0 3 0] 6 ]")
			w.checkStore()
		})
	}
}

func TestMisfitsWaitForSomewhereToGo(t *testing.T) {
	const port = `port "http" {} health {}`
	for name, test := range map[string]struct{ task, more, why, after string }{
		"plain":         {port, "", "nowhere to go", "[0 1 0]"},
		"max_surge":     {port, "update { max_surge = 0; max_unavailable = 1 }", "nowhere to go", "[0 1 0]"},
		"at_most_one":   {port, "at_most_one = true", "nowhere to go", "[0 1 0]"},
		"single writer": {port + clusterVolume, "", "nowhere to go", "[0 1 0]"},
		"local volume":  {port + localVolume, "", "its volume is there", "[1 0 0]"},
	} {
		t.Run(name, func(t *testing.T) {
			w := pooled(t)
			w.db(1, "v1", test.task, inPool+test.more)
			w.setAttribute(0, "pool", "web")
			w.pass(2 * absentGrace)
			w.equal([]any{w.layout(), w.launches}, "[[1 0 0] 1]")
			w.contains(w.state.Job("db").Waiting, `instance 0 keeps running on a0, which is now an agent where pool isn't "cad"`)
			w.contains(w.state.Job("db").Waiting, test.why)
			w.setAttribute(1, "pool", "cad")
			w.pass(60)
			w.equal(w.layout(), test.after)
		})
	}
}

func TestMisfitsMoveAsFarAsThereIsRoom(t *testing.T) {
	for more, least := range map[string]int{"": 3, "update { max_surge = 0; max_unavailable = 3 }": 2} {
		t.Run(more, func(t *testing.T) {
			w := pooled(t)
			w.submit(`job "other" { count = 7; task { command = "x"; cpus = 1 } constraint "hostname" { is = "a1" } }`)
			w.web(3, "v1", inPool+more)
			w.pass(20)
			w.keep(least, 11)
			w.setAttribute(0, "pool", "web")
			w.setAttribute(1, "pool", "cad")
			w.pass(90)
			w.equal([]any{w.layout(), w.launches}, "[[2 8 0] 11]")
		})
	}
}

func TestBrieflyAbsentAttributeMovesNothing(t *testing.T) {
	w := pooled(t)
	w.web(1, "v1", inPool)
	w.submit(`job "door" { type = "system"; task { command = "x"; cpus = 1 } %s }`, inPool)
	w.submit(`job "sum" { type = "batch"; task { command = "x"; cpus = 1 } %s }`, inPool)
	w.pass(2)
	for _, p := range w.tasks {
		p.away = p.Instance.Job == "sum" // so that it doesn't end
	}
	w.setAttribute(1, "pool", "cad")
	w.pass(20)
	w.equal(w.layout(), "[3 1 0]")
	for _, value := range []string{"", "cad", ""} {
		w.setAttribute(0, "pool", value)
		w.pass(absentGrace - 10)
		w.equal([]any{w.layout(), w.launches}, "[[3 1 0] 4]")
	}
	w.pass(60)
	w.equal([]any{w.layout(), w.launches}, "[[1 2 0] 5]") // the batch job runs on
}

func TestAbsentNetworkStopsNothing(t *testing.T) {
	w := guarded(t)
	for n := range w.machines {
		w.setAttribute(n, clusternet.Attribute, "true")
	}
	w.pass(1)
	w.submit(`job "door" { type = "system"; task { command = "x"; image = "x"; cpus = 1; networks = ["cluster"] } }`)
	w.submit(`job "web" { count = 3; task { command = "x"; image = "x"; cpus = 1; networks = ["cluster"] } }`)
	w.pass(20)
	w.setAttribute(0, clusternet.Attribute, "")
	w.pass(2 * absentGrace)
	w.equal([]any{w.layout(), w.launches}, "[[2 2 2] 6]")
}

func TestSystemJobFollowsItsAttribute(t *testing.T) {
	w := pooled(t)
	w.submit(`job "web" { type = "system"; task { command = "x"; cpus = 1; port "http" {} health {} } %s }`, inPool)
	w.pass(20)
	w.keep(1, 2)
	w.setAttribute(0, "pool", "web")
	w.pass(60)
	w.contains(w.state.Job("web").Waiting, "keeps running on a0")
	w.setAttribute(2, "pool", "cad")
	w.pass(30)
	w.equal([]any{w.layout(), w.launches, w.state.Job("web").Waiting}, "[[0 0 1] 2 ]")
}
