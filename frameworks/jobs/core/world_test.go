package core

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// world is a cluster and a store around a core. A task's command says what it does: "true" and "false" end, "sick" is never
// healthy, "liar" is healthy and then crashes, "only on a0" fails on all other agents, and others keep running.
type world struct {
	rapid.TB
	*Core

	state    *job.State
	time     time.Time
	machines []fleet.Agent
	tasks    map[string]*process
	// disks has the reservations, by ID. It's nil unless all jobs have persistent volumes.
	disks map[string]*disk
	// full agents refuse all tasks.
	full map[string]bool
	agentVolumes
	captures
	registry registry
	launches int
	restarts int
	last     Output
	// committed has all changes so far, by the JSON that they had then.
	committed map[string]job.Change
	// rights has the holds of other teams. Each step adds those of this one.
	rights fleet.PortRights
	// before is called before the agents are offered, unless it's nil.
	before func()
	// always is checked after every step.
	always func()
}

type process struct {
	placement.Launch

	age    int
	killed bool
	// away tasks keep running, and say nothing.
	away bool
}

func newWorld(t rapid.TB, racks ...string) *world {
	w := &world{TB: t, state: job.NewState(), time: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), tasks: map[string]*process{}, always: func() {}}
	w.committed = map[string]job.Change{}
	for _, rack := range racks {
		w.join(rack)
	}
	w.restart()
	return w
}

func (w *world) must(err error) {
	if w.Helper(); err != nil {
		w.Fatal(err)
	}
}

func (w *world) equal(got any, want string) {
	if w.Helper(); fmt.Sprint(got) != want {
		w.Fatalf("got %v, want %s", got, want)
	}
}

func (w *world) contains(got any, want string) {
	if w.Helper(); !strings.Contains(fmt.Sprint(got), want) {
		w.Fatalf("got %v, want %s", got, want)
	}
}

func (w *world) join(rack string) {
	r, err := resource.Parse("cpus:8;mem:100000;ports:[80-80,1000-1100]", "*")
	w.must(err)
	id := fmt.Sprint("a", len(w.machines))
	w.machines = append(w.machines, fleet.Agent{ID: id, Host: id, Port: 5051, Total: fleet.NewRoom(r), Attributes: map[string]string{"rack": rack, "hostname": id}})
}

// restart replaces the core by one that knows only what is stored.
func (w *world) restart() {
	w.restarts++
	w.Core = New(w.state, fmt.Sprint(w.restarts))
	w.Advance(w.time)
	w.Recover(nil)
	w.Subscribed("framework", "")
	w.step()
}

// parse reads jobs in which semicolons end lines.
func (w *world) parse(text string) job.Submission {
	f, err := jobfile.Read("test", strings.NewReader(strings.NewReplacer(";", "\n", "{", "{\n", "}", "\n}\n").Replace(text)))
	w.must(err)
	jobs, err := f.Jobs(nil)
	w.must(err)
	return job.Submission{Jobs: jobs}
}

func (w *world) done(_ job.Receipt, err error) {
	w.Helper()
	w.must(err)
	w.step()
}

func (w *world) submit(format string, args ...any) {
	w.Helper()
	w.done(w.Submit(w.parse(fmt.Sprintf(format, args...))))
}

// web submits a service.
func (w *world) web(n int, command, more string) {
	w.Helper()
	w.submit(`job "web" { count = %d; task { command = %q; cpus = 1; port "http" {} health {} } %s }`, n, command, more)
}

// step makes steps until the core has nothing to do at this time.
func (w *world) step() {
	for range 1000 {
		rights := w.rights
		rights.Holds = append(fleet.HoldsOf(rights.Team, w.state), rights.Holds...)
		w.Fleet.SetRights(rights)
		w.last = w.Step()
		var change job.Change
		data, _ := json.Marshal(w.last.Change)
		w.must(json.Unmarshal(data, &change))
		w.state, w.committed[string(data)] = w.state.Apply(change), w.last.Change
		for _, a := range w.last.Answers {
			for _, l := range a.Launches {
				w.tasks[l.Instance.ID] = &process{Launch: l}
				w.launches += step.Rank(!job.IsPull(l.Instance.ID))
			}
		}
		for _, k := range w.last.Kill {
			if p := w.tasks[k.ID]; p != nil {
				p.killed = true
			}
		}
		w.begun = append(w.begun, w.last.Operations...)
		for _, v := range w.last.Visits {
			w.Visited(v, w.visit(v))
		}
		for _, a := range w.last.Attempts {
			w.Attempted(a, w.attempt(a))
		}
		if w.always(); len(w.last.Visits)+len(w.last.Attempts) > 0 {
			continue
		}
		if w.last.Wake.IsZero() || w.last.Wake.After(w.time) {
			return
		}
	}
	w.Fatal("the core doesn't come to rest")
}

// list returns the agents, and checks that nothing is used twice.
func (w *world) list() (all []*fleet.Agent) {
	byID := map[string]*fleet.Agent{}
	for _, a := range w.machines {
		a.Free = a.Total
		all, byID[a.ID] = append(all, &a), &a
	}
	for _, p := range w.tasks {
		t := p.Version.Spec.Task
		t.Ports, t.GPUFraction = nil, 0 // a part's holder is a task of its own
		for _, port := range p.Instance.Ports {
			t.Ports = append(t.Ports, job.Port{Static: port.Number})
		}
		if t.Resident() {
			continue
		}
		room := &byID[p.Instance.Agent].Free
		w.equal(room.Lacks(fleet.NeedOf(&t)), "")
		room.Take(fleet.NeedOf(&t), "")
	}
	for _, a := range all { // as in the master's list, the static port is missing while it's in use
		if at := slices.Index(a.Free.Taken, 80); at >= 0 {
			a.Free.Ports, a.Free.Taken = a.Free.Ports[1:], slices.Delete(a.Free.Taken, at, at+1)
		}
		w.addPools(a)
	}
	return all
}

func (w *world) report(id string, state mesos.TaskState, healthy *bool) {
	s := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: &id}, State: &state, Healthy: healthy, Labels: w.digestLabel(id)}
	Trim(s)
	if w.Update(s); !phaseOf(s).Active() {
		delete(w.tasks, id)
	}
}

func (w *world) pass(seconds int) {
	for range seconds {
		w.time = w.time.Add(time.Second)
		w.Advance(w.time)
		for _, p := range step.Sorted(w.tasks) {
			if p.away {
				continue
			}
			p.age++
			switch id, command := p.Instance.ID, p.Version.Spec.Task.Command; {
			case p.killed:
				w.report(id, mesos.TaskState_TASK_KILLED, nil)
			case w.full[p.Instance.Agent] && p.age == 1:
				w.refuse(p)
			case job.IsPull(id):
				w.pull(p)
			case p.age == 1 && !w.mount(p):
			case command == "only on "+p.Instance.Agent && p.age > 1:
				w.report(id, mesos.TaskState_TASK_FINISHED, nil)
			case strings.HasPrefix(command, "only on ") && p.age > 1:
				w.report(id, mesos.TaskState_TASK_FAILED, nil)
			case p.age == 1 && len(p.Version.Spec.Task.Health) > 0:
				w.report(id, mesos.TaskState_TASK_RUNNING, new(command != "sick"))
			case p.age == 1:
				w.report(id, mesos.TaskState_TASK_RUNNING, nil)
			case command == "true":
				w.report(id, mesos.TaskState_TASK_FINISHED, nil)
			case command == "false", command == "liar" && p.age == 4:
				w.report(id, mesos.TaskState_TASK_FAILED, nil)
			}
		}
		w.SetAgents(w.list())
		w.search()
		if w.step(); w.before != nil {
			w.before()
		}
		if w.last.Wanting {
			for _, a := range w.list() {
				if !a.Closed {
					w.Queue.Offered(fleet.Offer{ID: a.ID, Agent: *a})
				}
			}
			w.step()
		}
	}
}

// serving counts the instances that get requests, by their command.
func (w *world) serving(name string) map[string]int {
	counts := map[string]int{}
	for _, i := range w.state.Instances(name) {
		if i.Serving() {
			counts[w.state.Job(name).TaskOf(i).Command]++
		}
	}
	return counts
}

// layout returns the number of tasks on each agent.
func (w *world) layout() []int {
	counts := make([]int, len(w.machines))
	for _, p := range w.tasks {
		counts[slices.IndexFunc(w.machines, func(a fleet.Agent) bool { return a.ID == p.Instance.Agent })]++
	}
	return counts
}

// checkCommitted checks that the core hasn't modified any of its earlier changes. The leader's store shares them.
func (w *world) checkCommitted() {
	for was, change := range w.committed {
		data, _ := json.Marshal(change)
		w.equal(string(data), was)
	}
}

// checkStore checks that the next leader would have the same jobs, instances and secrets as this core.
func (w *world) checkStore() {
	describe := func(c *Core) string {
		var jobs []job.Job
		for _, e := range step.Sorted(c.cache.Jobs) {
			jobs = append(jobs, e.Job)
		}
		field := reflect.ValueOf(c.volumes).Elem().FieldByName
		volumes := fmt.Sprint(field("homes"), field("homesSize"), field("writers").Len(), field("holders").Len())
		data, err := json.Marshal([]any{jobs, c.cache.Instances, volumes, c.volumes.Records.All(), fmt.Sprint(c.cache.Secrets), c.cache.Releases})
		w.must(err)
		return string(data)
	}
	w.Helper()
	w.equal(describe(New(w.state, "")), describe(w.Core))
}

// compact replaces the state with one that is read from a snapshot.
func (w *world) compact() {
	var snapshot job.Change
	data, _ := json.Marshal(w.state.Export())
	w.must(json.Unmarshal(data, &snapshot))
	w.state = job.NewState().Apply(snapshot)
}

// keep checks from now on that web has enough instances that serve, and not too many tasks.
func (w *world) keep(least, most int) {
	w.always = func() {
		if n := job.Count(w.state.Instances("web"), (*job.Instance).Serving); n < least || len(w.tasks) > most {
			w.Fatalf("%d of %d tasks serve; want at least %d of at most %d", n, len(w.tasks), least, most)
		}
	}
}
