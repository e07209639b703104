package core

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/autoscale"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// scaled is a simulated cluster that runs the job "web". Each of the job's tasks asks for 1 CPU and 100 MB.
type scaled struct {
	*world

	// cpuTime is the CPU time that each task has used so far.
	cpuTime map[string]float64
	// silent maps each agent that doesn't answer to its error message.
	silent map[string]string
}

func newScaled(t *testing.T, more string) *scaled {
	w := &scaled{newWorld(t, "r", "r", "r", "r"), map[string]float64{}, map[string]string{}}
	w.run("v1", more)
	w.pass(10)
	return w
}

func (w *scaled) file(command, more string) string {
	if !strings.Contains(more, "warm_up") {
		more = strings.Replace(more, "autoscale {", `autoscale { warm_up = "0s";`, 1)
	}
	return fmt.Sprintf(`job "web" { task { command = %q; cpus = 1; mem = 100; port "http" {} health {} } %s }`, command, more)
}

func (w *scaled) run(command, more string) { w.submit("%s", w.file(command, more)) }

func (w *scaled) job() *job.Job { return w.state.Job("web") }

// rounds runs n rounds of measurements, and returns the job's count after each round. The serving instances split the given
// CPU and memory (MB) usage evenly. Instances that aren't serving report very high usage.
func (w *scaled) rounds(n int, cpus, mem float64) (counts []int) {
	for range n {
		w.pass(10)
		usage, serving := map[step.Task]autoscale.Usage{}, float64(job.Count(w.state.Instances("web"), (*job.Instance).Serving))
		for _, i := range w.state.Instances("web") {
			share := 1 / serving
			if !i.Serving() {
				share = 100
			}
			if w.cpuTime[i.ID] += 10 * cpus * share; w.silent[i.Agent] == "" {
				usage[step.Task{ID: i.ID, Agent: i.Agent}] = autoscale.Usage{Time: w.time, CPU: new(w.cpuTime[i.ID]), Mem: new(mem * share)}
			}
		}
		w.Scalers.Measured(usage, w.silent)
		w.step()
		counts = append(counts, w.job().Wanted)
	}
	return counts
}

const byMemory = `autoscale { min = 2; max = 10; mem = 50; down_after = "30s" }`

func TestAutoscaleByCPU(t *testing.T) {
	t.Parallel()
	w := newScaled(t, `autoscale { min = 2; max = 10; cpu = 50; down_after = "30s" }`)
	w.equal(w.rounds(5, 2, 0), "[2 4 4 4 4]") // the first round has no rate yet
	w.equal(w.job().Scaling.Decision, "from 2 to 4: cpu was at 100%, and the target is 50%")
	w.equal(*w.job().Scaling.CPU, "50")
	w.equal(w.rounds(4, 20, 0), "[8 10 10 10]")
	w.contains(w.job().Scaling.Note, "maximum")
	w.equal(w.rounds(2, 0, 0), "[10 10]")
	w.contains(w.job().Scaling.Note, "stays low for 30s")
	w.equal(w.rounds(1, 3, 0), "[6]")
	w.equal(w.rounds(4, 0, 0), "[6 6 2 2]")
	w.equal(len(w.tasks), "2")
	w.equal(len(w.job().Versions), "1")
	w.checkCommitted()
	w.checkStore()
}

func TestLargerResultWins(t *testing.T) {
	t.Parallel()
	w := newScaled(t, `autoscale { max = 10; cpu = 50; mem = 50; down_after = "0s" }; count = 3`)
	w.equal(w.rounds(2, 0, 10), "[3 1]") // the first round has no CPU rate, and memory alone can't scale the job down
	w.equal(w.rounds(3, 1, 150), "[3 3 3]")
	w.contains(w.job().Scaling.Decision, "mem was at 150%")
	w.equal(w.rounds(1, 2.5, 150), "[5]")
	w.contains(w.job().Scaling.Decision, "cpu was at 83%")
}

func TestNoDataNoChange(t *testing.T) {
	t.Parallel()
	w := newScaled(t, byMemory+"count = 4")
	for _, a := range w.machines {
		w.silent[a.ID] = "not allowed"
	}
	w.equal(w.rounds(5, 0, 0), "[4 4 4 4 4]")
	w.contains(w.job().Scaling.Note, "not allowed")
	clear(w.silent)
	w.equal(w.rounds(3, 0, 0), "[4 4 2]") // time without measurements doesn't count toward the scale-down window

	w = &scaled{newWorld(t, "r"), map[string]float64{}, nil}
	w.run("sick", byMemory)
	w.equal(w.rounds(2, 1, 100), "[2 2]")
	w.contains(w.job().Scaling.Note, "no instance is ready")
}

func TestStartsDontCount(t *testing.T) {
	t.Parallel()
	w := newScaled(t, byMemory+`update { healthy_for = "35s" }`)
	w.equal(w.rounds(3, 0, 200), "[2 2 4]")

	w = newScaled(t, `autoscale { max = 4; cpu = 70; warm_up = "" }`)
	w.equal(w.rounds(5, 9, 0), "[1 1 1 1 1]")
	w.contains(w.job().Scaling.Note, "warming up")
	w.equal(w.rounds(2, 9, 0), "[1 4]")
}

func TestUnreadyInstancesCountIfTheyAreBusy(t *testing.T) {
	t.Parallel()
	for cpus, want := range map[float64]string{0: "[2 2]", 0.01: "[2 4]"} {
		w := newScaled(t, `count = 2; autoscale { max = 4; cpu = 50; down_after = "0s" }`)
		for id := range w.tasks {
			w.report(id, mesos.TaskState_TASK_RUNNING, new(false))
		}
		w.equal(w.rounds(2, cpus, 0), want)
	}
}

func TestCountSurvives(t *testing.T) {
	t.Parallel()
	w := newScaled(t, byMemory)
	w.equal(w.rounds(2, 0, 300), "[6 6]")
	w.compact()
	w.restart()
	w.keep(6, 7)
	w.equal(w.rounds(3, 0, 0), "[6 6 6]") // a new leader waits a full window before it scales down

	plans, err := w.Planner()(w.state, w.parse(w.file("v2", byMemory)), func() error { return nil })
	w.must(err)
	w.equal([]int{plans[0].Start, plans[0].Replace, plans[0].Stop}, "[0 6 0]")
	w.run("v1", byMemory)
	w.equal(len(w.job().Versions), "1")
	w.run("v2", byMemory)
	w.equal(w.rounds(2, 0, 0), "[6 6]")
	w.contains(w.job().Scaling.Note, "after the deployment")
	w.pass(100)
	w.equal(w.serving("web"), "map[v2:6]")
	w.done(w.Rollback("web", job.Rollback{}))
	w.pass(100)
	w.equal(w.serving("web"), "map[v1:6]")

	w.keep(0, 10)
	for _, step := range []struct{ more, want string }{
		{`autoscale { max = 4; mem = 50 }`, "4"}, {byMemory, "4"}, {"count = 5", "5"}, {byMemory, "5"}, {`autoscale { min = 7; max = 9; mem = 50 }`, "7"},
	} {
		w.run("v1", step.more)
		w.pass(20)
		w.equal(len(w.tasks), step.want)
	}
	w.done(w.Submit(job.Submission{Stop: []string{"web"}}))
	w.equal(w.rounds(2, 0, 0), "[0 0]")
	w.run("v1", byMemory)
	w.equal(w.job().Wanted, "2")
}

func TestAutoscaleDuringTrial(t *testing.T) {
	t.Parallel()
	w := newScaled(t, byMemory)
	w.run("v2", `autoscale { max = 3; mem = 50 } update { strategy = "canary" }`)
	w.rounds(3, 0, 300)
	w.equal(w.serving("web"), "map[v1:5 v2:1]") // v1's autoscale limits apply until the canary is promoted
	w.rounds(5, 0, 0)
	w.equal(w.serving("web"), "map[v1:5 v2:1]")
	w.done(w.Promote("web"))
	w.pass(60)
	w.equal(w.serving("web"), "map[v2:3]")

	w.run("v3", byMemory+`update { strategy = "blue-green" }`)
	w.equal(w.rounds(3, 0, 150), "[3 3 3]")
	w.equal(len(w.tasks), "6")
	w.done(w.Promote("web"))
	w.pass(30)
	w.run("false", `count = 1`)
	w.pass(60)
	w.equal(w.serving("web"), "map[v3:3]")
}

func TestScaleByHand(t *testing.T) {
	t.Parallel()
	w := newScaled(t, byMemory)
	to := func(n int) (job.Receipt, error) {
		return w.Submit(job.Submission{Scale: map[string]int{"web": n}})
	}
	_, err := to(11)
	w.contains(err, "between 2 and 10")
	w.done(to(8))
	w.equal(w.job().Deployment.Phase, "running")
	w.equal(w.rounds(3, 0, 0), "[8 8 2]")
	w.equal(len(w.job().Versions), "1")
	w.run("v1", "")
	_, err = w.Submit(job.Submission{Scale: map[string]int{"web": 2}})
	w.contains(err, "doesn't autoscale")
}

func TestTeamLimitsCountTheMaximum(t *testing.T) {
	t.Parallel()
	w, text := newWorld(t), ""
	for n := range 6 {
		text += fmt.Sprintf(`job "j%d" { task { command = "x" } autoscale { max = 10000; cpu = 50 } }`, n)
	}
	_, err := w.Submit(w.parse(text))
	w.contains(err, "a team can have")
}
