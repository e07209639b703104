package core

import (
	"fmt"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/rollout"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const drainTimeout = 5 * time.Minute

// drain does what `mezzo agent drain` does before it tells the agent to kill its tasks.
func (w *world) drain(agents ...int) {
	for _, n := range agents {
		a := &w.machines[n]
		w.Rollouts.AnnounceDrain("drain-"+a.ID, a.ID, w.time, drainTimeout)
		a.Closed, a.Deactivated = true, true
	}
}

// drained waits until an agent's drain report shows no instances left, and returns the report's notes.
func (w *world) drained(agent string, seconds int) string {
	w.Helper()
	for range seconds {
		w.pass(1)
		if r, found := w.Rollouts.DrainReports()[agent]; found && r.Left == 0 {
			return fmt.Sprint(r.Notes)
		}
	}
	w.Fatalf("the drain isn't done: %+v, %v", w.Rollouts.DrainReports(), w.running())
	return ""
}

func TestDrainStartsReplacementsFirst(t *testing.T) {
	for _, more := range []string{"", "update { max_unavailable = 3 }"} {
		t.Run(more, func(t *testing.T) {
			w := guarded(t)
			w.onlyOn(0, func() { w.web(3, "v1", more); w.pass(20) })
			w.keep(3, 4)
			w.drain(0)
			w.equal(w.drained("a0", 60), "[]")
			w.pass(1)
			w.equal(w.layout()[0], "0")
			w.checkStore()
		})
	}
}

func TestDrainOfSeveralAgentsSurvivesRestarts(t *testing.T) {
	w := guarded(t)
	w.web(3, "v1", "")
	w.pass(20)
	w.keep(3, 4)
	w.drain(0)
	w.pass(2)
	w.drain(1)
	w.pass(7)
	w.restart()
	w.drain(0, 1) // the master repeats its inverse offers
	w.equal(w.drained("a0", 60)+w.drained("a1", 60), "[][]")
	w.pass(1)
	w.equal(w.layout(), "[0 0 3]")
}

func TestDrainTakesARequestAndADeactivation(t *testing.T) {
	w := guarded(t)
	w.web(3, "v1", "")
	w.pass(20)
	w.machines[0].Closed, w.machines[0].Deactivated = true, true
	w.Rollouts.AnnounceDrain("same machine", "a1", w.time, time.Second)
	w.Rollouts.AnnounceDrain("called off", "a2", w.time, time.Second)
	w.Retract("called off")
	w.pass(10)
	w.machines[2].Closed, w.machines[2].Deactivated = true, true
	w.pass(30)
	w.equal([]any{w.layout(), w.launches, len(w.Rollouts.DrainReports())}, "[[1 1 1] 3 0]")
}

func TestDrainStopsWhatCannotMove(t *testing.T) {
	const port, one = `port "http" {} health {}`, `constraint "hostname" { is = "a0" }`
	for name, test := range map[string]struct {
		count                  int
		task, more, why, after string
	}{
		"local volume":  {1, port + localVolume, "", "its volume is on this agent", "[0 0 0]"},
		"single writer": {1, port + clusterVolume, "", `only one instance may write to the volume "data"`, "[0 1 0]"},
		"max_per":       {3, port, `constraint "hostname" { max_per = 1 }`, "at the limit of 1 per hostname", "[0 1 1]"},
		"static port":   {3, `port "http" { static = 80 } health {}`, "", "without port 80 free", "[0 1 1]"},
		"constraint":    {4, port, one, `where hostname isn't "a0"`, "[0 0 0]"},
		"no room":       {24, port, "", "without 1 cpus free", "[0 8 8]"},
		"max_surge":     {1, port, "update { max_surge = 0; max_unavailable = 1 }", "max_surge is 0", "[0 1 0]"},
	} {
		t.Run(name, func(t *testing.T) {
			w := guarded(t)
			w.db(test.count, "v1", test.task, test.more)
			w.drain(0)
			w.always = func() {
				w.checkWriters()
				for _, ev := range w.last.Events {
					if ev.Before != nil && ev.Before.Serving() && ev.Instance.Phase == job.Killing {
						w.Fatalf("%s is killed while it serves", ev.Instance.ID)
					}
				}
			}
			w.contains(w.drained("a0", 12), test.why)
			w.pass(10)
			w.equal(w.layout(), test.after)
		})
	}
}

func TestDrainStopsOneAtATimeIfThatMakesRoom(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "a")
	w.onlyOn(0, func() { w.web(3, "v1", `constraint "rack" { max_per = 3 }`); w.pass(20) })
	w.keep(2, 3)
	w.drain(0)
	w.contains(w.drained("a0", 90), "at the limit of 3 per rack")
	w.pass(10)
	w.equal(w.layout(), "[0 3]")
}

func TestDrainEndsSystemJobsAndVolumesLastAndLeavesWhatNobodyCalls(t *testing.T) {
	w := guarded(t)
	w.onlyOn(0, func() {
		w.submit(`job "logs" { type = "system"; task { command = "logs" } } job "sum" { type = "batch"; task { command = "sum" } }`)
		w.submit(`job "proxy" { type = "system"; task { command = "proxy"; port "http" {} } }`)
		w.web(1, "web", "")
		w.db(1, "db", localVolume, "")
	})
	w.drain(0)
	w.pass(9)
	w.equal(w.layout()[0], "5")
	w.drained("a0", 10)
	w.pass(1)
	w.equal(w.layout()[0], "2")
	w.contains(w.running(), "logs@a0")
	w.contains(w.running(), "sum@a0")
}

func TestDrainWithinQuota(t *testing.T) {
	for name, test := range map[string]struct {
		cpus  float64
		least int
		notes string
	}{
		"used up":   {6, 2, "[api stops before it's replaced: " + rollout.NoQuota + " web stops before it's replaced: " + rollout.NoQuota + "]"},
		"one spare": {7, 3, "[]"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMarket(t, 1, 2, 1)
			team := m.teams[0]
			team.quota, m.agents[1].Closed = map[string]float64{"cpus": test.cpus}, true
			m.pass(1)
			for _, name := range []string{"api", "web"} {
				m.submit(team, job.Spec{Name: name, Count: new(3), Task: job.Task{Command: "100000", CPUs: 1}})
			}
			m.pass(30)
			m.agents[0].Closed, m.agents[0].Deactivated, m.agents[1].Closed = true, true, false
			team.Rollouts.AnnounceDrain("drain", "a0", m.now, time.Hour)
			for range 300 {
				m.pass(1)
				for _, name := range []string{"api", "web"} {
					if n := job.Count(team.state.Instances(name), (*job.Instance).Serving); n < test.least {
						t.Fatalf("only %d instances of %s serve", n, name)
					}
				}
			}
			r := team.Rollouts.DrainReports()["a0"]
			m.expect(fmt.Sprint(r.Left, len(m.tasks), r.Notes), "0 6 "+test.notes)
		})
	}
}

func TestDrainGivesUpOnReplacements(t *testing.T) {
	w := guarded(t)
	w.web(1, "v1", "")
	w.pass(20)
	w.cache.Jobs["web"].Current().Spec.Task.Command = "false"
	for _, p := range w.tasks {
		p.away = true // keep the running task from failing along with its replacements
	}
	w.drain(0)
	w.pass(int(drainTimeout.Seconds()) - 10)
	w.contains(w.Rollouts.DrainReports()["a0"], "1 [web waits for a replacement: pausing after repeated failures")
	w.contains(w.drained("a0", 20), "no replacement was ready in time")
}
