package core

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// routedWorld runs two instances that have a route, and no port block.
func routedWorld(t *testing.T) *world {
	w := newWorld(t, "r1")
	w.machines[0].Attributes[clusternet.Attribute] = "true"
	w.routed(2, "shop.test", 80)
	w.pass(20)
	return w
}

func (w *world) routed(count int, host string, port int) {
	w.Helper()
	w.submit(`job "web" { count = %d; route { host = %q; port = %d } task { command = "v1"; health { command = "true" } } }`, count, host, port)
}

func (w *world) draining() (ids []string) {
	for _, i := range w.state.Instances("web") {
		if i.Phase == job.Draining {
			ids = append(ids, i.ID)
		}
	}
	return ids
}

func TestOnlyANewPortOfARouteReplacesInstances(t *testing.T) {
	w := routedWorld(t)
	w.routed(2, "other.test", 80)
	w.pass(20)
	w.equal([]any{w.launches, w.state.Job("web").Routes()}, "[2 [other.test/]]")
	w.routed(2, "other.test", 81)
	w.pass(120)
	w.equal(w.launches, "4")
}

func TestDrainBeginsWhenTheDoorsHaveDroppedAnInstance(t *testing.T) {
	w := routedWorld(t)
	w.routed(1, "shop.test", 80)
	w.pass(15)
	w.Unrouted(w.draining())
	w.pass(4)
	w.equal(len(w.draining()), "1")
	w.pass(1)
	w.equal(len(w.draining()), "0")
	w.checkStore()
}

func TestDoorThatStaysAwayDelaysOnlyForAWhile(t *testing.T) {
	w := routedWorld(t)
	w.routed(1, "shop.test", 80)
	w.pass(34)
	w.equal(len(w.draining()), "1")
	w.pass(1)
	w.equal(len(w.draining()), "0")
}

func TestJobThatIsRunAgainHoldsItsRoutesFromThen(t *testing.T) {
	w := routedWorld(t)
	w.done(w.Submit(job.Submission{Stop: []string{"web"}}))
	w.pass(60)
	w.equal(w.state.Job("web").Routes(), "[]")
	w.routed(2, "other.test", 80)
	j := w.state.Job("web")
	w.equal([]any{j.Routes(), j.RoutedSince(j.Routes()[1]).Equal(w.time)}, "[[other.test/ shop.test/] true]")
}

// installDoor deploys a front door. It returns the lowest and highest number of instances that were serving during the deployment.
func (w *world) installDoor(command, update string) (least, most int) {
	s := w.parse(`job "door" { type = "system"; task { command = "` + command + `"; front_door {} health { command = "true" } } ` + update + ` }`)
	s.Jobs[0].Task.Ready = nil // the fake agents report only health checks, not ready checks
	w.done(w.Submit(s))
	least = len(w.machines)
	for range 60 {
		for _, v := range w.state.Job("door").Templating(w.state.Instances("door")) {
			w.Rendered(v, make([]job.RenderedFile, len(v.Spec.Task.Templates())))
		}
		w.pass(1)
		serving := job.Count(w.state.Instances("door"), (*job.Instance).Serving)
		least, most = min(least, serving), max(most, serving)
	}
	return least, most
}

func TestNewDoorStartsBesideTheOldOne(t *testing.T) {
	for update, want := range map[string]string{"": "[2 4]", "update { max_surge = 0 }": "[1 2]"} {
		w := newWorld(t, "r1", "r2")
		for _, m := range w.machines {
			m.Attributes[clusternet.Attribute] = "true"
		}
		w.pass(1)
		w.installDoor("v1", update)
		least, most := w.installDoor("v2", update)
		w.equal([]int{least, most}, want)
		w.equal([]any{w.serving("door"), w.layout(), w.launches}, "[map[v2:2] [1 1] 4]")
		if least, _ = w.installDoor("sick", update); update == "" && least < 2 {
			t.Error("a new door that doesn't work has stopped an old one")
		}
	}
}

// After an election, an agent's offer can come while the list still shows the agent as missing.
func TestSystemJobStartsOncePerAgent(t *testing.T) {
	for _, update := range []string{"", "update { max_surge = 0 }"} {
		w := newWorld(t, "r1", "r2")
		for _, m := range w.machines {
			m.Attributes[clusternet.Attribute] = "true"
		}
		w.pass(1)
		w.installDoor("v1", update)
		w.machines[0].Closed = true
		w.SetAgents(w.list())
		for _, task := range w.TasksOn(map[string]bool{"a1": true}) {
			w.report(task.ID, mesos.TaskState_TASK_GONE, nil)
		}
		w.step()
		w.machines[0].Closed = false
		w.Queue.Offered(fleet.Offer{ID: "early", Agent: *w.list()[0]})
		w.step()
		w.equal(w.layout(), "[1 0]")
		w.pass(10)
		w.equal(w.layout(), "[1 1]")
	}
}

func TestServiceOnTheClusterNetworkDrainsWhileAnotherInstanceServes(t *testing.T) {
	w := newWorld(t, "r1")
	w.machines[0].Attributes[clusternet.Attribute] = "true"
	for _, step := range []struct{ count, draining int }{{2, 0}, {1, 1}, {0, 0}} {
		w.submit(`job "web" { count = %d; task { command = "v1"; expose { port = 80; teams = ["other"] } } }`, step.count)
		w.pass(1)
		if got := w.draining(); len(got) != step.draining {
			t.Errorf("with count = %d, %v drain, want %d", step.count, got, step.draining)
		}
		w.pass(20)
	}
}
