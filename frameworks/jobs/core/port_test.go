package core

import (
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func (w *world) publish(name, command string, number int) {
	w.submit(`job %q { task { command = %q; no_port_check = true; port "http" { prefer = %d; keep = true } } }`, name, command, number)
}

// address returns the agent and the port of a job's serving instances.
func (w *world) address(name string) (all []any) {
	for _, i := range w.state.Instances(name) {
		if i.Serving() {
			all = append(all, i.Agent, i.Ports[0].Number)
		}
	}
	return all
}

func (w *world) offer(machine int, resources string) {
	r, err := resource.Parse(resources, "*")
	w.must(err)
	w.machines[machine].Total = fleet.NewRoom(r)
}

func TestKeptPortKeepsItsMachine(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.publish("web", "v1", 80)
	w.pass(10)
	w.join("b")
	w.offer(1, "cpus:64;mem:100000;ports:[80-80,1000-1100]")
	w.before = func() { // the better agent is offered first
		w.Queue.Offered(fleet.Offer{ID: "early", Agent: *w.list()[1]})
		w.step()
	}
	crash := func() { w.report(step.Sorted(w.tasks)[0].Instance.ID, mesos.TaskState_TASK_FAILED, nil) }
	for _, event := range []func(){crash, func() { w.publish("web", "v2", 80) }, func() { crash(); w.step(); w.restart() }} {
		launches := w.launches
		event()
		w.pass(30)
		w.equal([]any{w.address("web"), w.launches - launches}, "[[a0 80] 1]")
	}
	w.machines[0].Closed = true
	crash()
	w.pass(5)
	w.equal(w.address("web"), "[a1 80]")
}

func TestKeptPortLeavesAMachineWithoutRoom(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.publish("web", "v1", 80)
	w.pass(10)
	w.join("b")
	w.report(step.Sorted(w.tasks)[0].Instance.ID, mesos.TaskState_TASK_FAILED, nil)
	w.offer(0, "cpus:8;mem:1;ports:[80-80,1000-1100]")
	w.pass(20)
	w.equal(w.address("web"), "[a1 80]")
}

func TestKeptPortWaitsAndSaysWhoHasIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.offer(1, "cpus:64;mem:100000;ports:[1000-1100]")
	w.publish("first", "v1", 80)
	w.pass(10)
	w.publish("second", "v1", 80)
	w.publish("elsewhere", "v1", 8080)
	w.pass(20)
	w.equal([]any{w.address("first"), w.address("second"), len(w.address("elsewhere"))}, "[[a0 80] [] 2]")
	w.contains(w.state.Job("second").Waiting, "without port 80 free; the job first has port 80 on a0")

	w.publish("first", "v1", 1050)
	w.pass(30)
	w.equal([]any{w.address("first"), w.address("second")}, "[[a0 1050] [a0 80]]")
}

func TestKeptPortNamesNoOtherTeam(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.publish("web", "v1", 80)
	agents := w.list()
	agents[0].Free.Take(&fleet.Need{Ports: []job.Port{{Static: 80}}}, "")
	w.SetAgents(agents)
	w.step()
	w.contains(w.state.Job("web").Waiting, "; a task of another team or framework has port 80 on a0")
}

// The agent list can be stale, and still show the port of an ended instance as in use.
func TestUpdateBlamesNobodyForItsOwnPort(t *testing.T) { //nolint:paralleltest // guarded calls t.Parallel
	w := guarded(t)
	w.db(1, "v1", localVolume+`; no_port_check = true; port "http" { prefer = 1050; keep = true }`, "")
	stale := w.list()
	w.report(step.Sorted(w.tasks)[0].Instance.ID, mesos.TaskState_TASK_KILLED, nil)
	w.step()
	w.time = w.time.Add(3 * time.Second)
	w.Advance(w.time)
	w.SetAgents(stale)
	w.step()
	why := w.state.Job("db").Waiting
	if !strings.Contains(why, "the job's previous instance has port 1050") || strings.Contains(why, "abandon") {
		t.Errorf("the job waits because %q", why)
	}
}

func TestWaitingJobNeverTakesAKeptPort(t *testing.T) {
	t.Parallel()
	for _, rival := range []string{"prefer = 80; keep = true", "static = 80"} {
		w := newWorld(t, "a")
		w.publish("web", "v1", 80)
		w.pass(10)
		w.submit(`job "rival" { task { command = "v1"; no_port_check = true; port "http" { %s } } }`, rival)
		w.always = func() { w.equal(len(w.state.Instances("rival")), "0") }
		for _, command := range []string{"v2", "false"} {
			w.submit(`job "web" {
				update { auto_rollback = false }
				restart { delay = "5m" }
				task { command = %q; no_port_check = true; port "other" {} port "http" { prefer = 80; keep = true } }
			}`, command)
			w.pass(30)
		}
		w.contains(w.state.Job("web").Waiting, "pausing after repeated failures")
		w.restart()
		w.pass(2)
		w.contains(w.state.Job("rival").Waiting, "; the job web has port 80 on a0")

		w.always = func() {}
		w.done(w.Submit(job.Submission{Stop: []string{"web"}}))
		w.pass(10)
		w.equal(w.address("rival"), "[a0 80]")
	}
}

func TestKeptPortBelongsToItsLatestHolder(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.publish("first", "v1", 80)
	w.pass(10)
	w.done(w.Submit(job.Submission{Stop: []string{"first"}}))
	w.publish("second", "v1", 80)
	w.pass(20)
	w.publish("first", "v1", 80)
	w.report(step.Sorted(w.tasks)[0].Instance.ID, mesos.TaskState_TASK_FAILED, nil)
	w.pass(20)
	w.equal([]any{w.address("first"), w.address("second")}, "[[] [a0 80]]")
}

func TestJobsWithOneKeptPortSwapMachines(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	for _, racks := range []map[string]string{{"x": "a", "y": "b"}, {"x": "b", "y": "a"}} {
		for name, rack := range racks {
			w.submit(`job %q { constraint "rack" { is = %q } task { command = "v1"; port "http" { prefer = 80; keep = true } } }`, name, rack)
		}
		w.pass(40)
	}
	w.equal([]any{w.layout(), w.state.Instances("x")[0].Agent}, "[[1 1] a1]")
}

func TestOtherTeamsHoldPortsWhileNothingRuns(t *testing.T) {
	t.Parallel()
	for holder, text := range map[string]string{
		"the front door":                      `job "web" { type = "system"; constraint "rack" { is = "a" } task { front_door { tcp_ports = "1024-1099" } } }`,
		"a task of another team or framework": `job "web" { task { command = "v1"; port "http" { prefer = 1050; keep = true } } }`,
	} {
		other, w := newWorld(t, "a"), newWorld(t, "a")
		other.pass(1)
		other.submit("%s", text)
		other.pass(1)
		w.machines[0].Attributes[clusternet.Attribute] = "true"
		w.offer(0, "cpus:8;mem:100000;ports:[1050-1050,1100-1100]")
		w.rights.Holds = fleet.HoldsOf("other", other.state)
		w.publish("web", "v1", 1050)
		w.submit(`job "any" { task { command = "v1"; no_port_check = true; port "http" { prefer = 1050 } } }`)
		w.pass(10)
		w.contains(w.state.Job("web").Waiting, holder+" has port 1050 on a0")
		w.equal(w.address("any"), "[a0 1100]")

		w.join("b")
		w.machines[1].Attributes[clusternet.Attribute] = "true"
		w.pass(10)
		w.equal(w.address("web"), "[a1 1050]")
	}
}

func TestLowPortIsNotOfferedToATeamWithoutTheRight(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.offer(0, "cpus:8;mem:100000;ports:[80-80,1024-1024]")
	w.rights.Unprivileged = true
	w.publish("web", "v1", 80)
	w.pass(10)
	w.equal(w.address("web"), "[a0 1024]")

	w.join("b")
	w.offer(1, "cpus:8;mem:100000;ports:[31000-31000]")
	w.machines[0].Closed = true
	w.publish("other", "v1", 80)
	w.pass(10)
	w.equal(w.address("other"), "[a1 31000]")
}

func TestKeptPortIgnoresAgentsThatAreTooSmall(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.offer(0, "cpus:8;mem:100000;gpus:1;ports:[31000-31000]")
	w.submit(`job "web" { task { command = "v1"; gpus = 1; no_port_check = true; port "http" { prefer = 80; keep = true } } }`)
	w.pass(10)
	w.equal(w.address("web"), "[a0 31000]")
}

func TestKeptPortFollowsTheVolumeOfEachIndex(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.offer(0, "cpus:9;mem:100000;ports:[31000-31000]")
	w.offer(1, "cpus:8;mem:100000;ports:[31000-31000]")
	w.submit(`job "web" { count = 2; task {
		command = "v1"; no_port_check = true
		port "http" { prefer = 80; keep = true }
		volume "/data" { name = "data" }
	} }`)
	w.pass(30)
	w.offer(0, "cpus:9;mem:100000;ports:[80-80,31000-31000]")
	w.pass(1)
	for _, p := range step.Sorted(w.tasks) {
		w.report(p.Instance.ID, mesos.TaskState_TASK_FAILED, nil)
	}
	w.pass(60)
	w.contains(w.address("web"), "a0 80")
	w.contains(w.address("web"), "a1 31000")
}
