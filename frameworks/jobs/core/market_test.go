package core

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/gang"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// market simulates a master with several teams. Unlike the simulator in type world, it offers resources to one team at a
// time, and enforces filters and quotas. As time passes, it checks the rules for gangs and preemption. A task's command
// is the number of seconds that the task runs.
type market struct {
	testing.TB

	random *rand.Rand
	now    time.Time
	agents []fleet.Agent
	teams  []*tenant
	tasks  map[string]*simTask
	offers map[string]*simOffer
	serial int
	// author is the user who submits the jobs.
	author string
	// crashes is the chance that a scheduler is killed at each point where it launches or kills tasks.
	// failures is the chance that a task fails in any given second.
	crashes, failures float64
	// seen counts events by kind, so that a test can check that it really exercised a case.
	seen map[string]int
}

type tenant struct {
	*Core

	name  string
	state *job.State
	quota map[string]float64
	// sibling is another team whose tasks also count toward this team's quota.
	sibling *tenant
	wanting bool
	filters map[string]filter
	// broken maps each gang that has only some of its tasks to the time at which that began.
	// started maps each job to the time at which its first task was launched.
	broken, started map[string]time.Time
}

type filter struct {
	refused fleet.Amounts
	until   time.Time
}

type simTask struct {
	placement.Launch

	team    *tenant
	need    *fleet.Need
	running bool
	ends    time.Time
	killed  bool
}

type simOffer struct {
	team  *tenant
	agent string
	room  fleet.Amounts
	since time.Time
}

// newMarket returns a market whose agents have 8 GPUs each, in racks of four.
func newMarket(t testing.TB, seed uint64, agents, teams int) *market {
	t.Helper()
	m := &market{
		TB: t, random: rand.New(rand.NewPCG(seed, 0)), now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), //nolint:gosec // for repeatable runs
		tasks: map[string]*simTask{}, offers: map[string]*simOffer{}, seen: map[string]int{},
	}
	r, _ := resource.Parse("cpus:64;mem:100000;gpus:8;ports:[1000-30000]", "*")
	for n := range agents {
		id := fmt.Sprint("a", n)
		m.agents = append(m.agents, fleet.Agent{ID: id, Host: id, Port: 5051, Total: fleet.NewRoom(r), Attributes: map[string]string{"rack": strconv.Itoa(n / 4), "hostname": id}})
	}
	for n := range teams {
		m.teams = append(m.teams, &tenant{name: fmt.Sprint("t", n), state: job.NewState(), broken: map[string]time.Time{}, started: map[string]time.Time{}})
		m.restart(m.teams[n])
	}
	m.pass(1)
	return m
}

// restart replaces a team's core with a new one that has only the stored state, and then reconciles the tasks.
func (m *market) restart(t *tenant) {
	m.serial++
	t.Core, t.filters = New(t.state, fmt.Sprint(t.name, "r", m.serial)), map[string]filter{}
	maps.DeleteFunc(m.offers, func(_ string, o *simOffer) bool { return o.team == t })
	t.Advance(m.now)
	t.Subscribed(t.name, "")
	for _, i := range t.state.Export().Instances {
		if m.tasks[i.ID] == nil {
			m.report(t, i.ID, mesos.TaskState_TASK_UNKNOWN)
		} else if i.Phase == job.Killing {
			m.kill(t, i.ID)
		}
	}
}

func (m *market) report(t *tenant, id string, state mesos.TaskState) {
	s := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: &id}, State: &state}
	if t.Update(s); !phaseOf(s).Active() {
		delete(m.tasks, id)
	}
}

func (m *market) kill(t *tenant, id string) {
	if p := m.tasks[id]; p == nil {
		m.report(t, id, mesos.TaskState_TASK_UNKNOWN)
	} else if !p.killed {
		p.killed, p.ends = true, m.now.Add(time.Duration(m.random.Int64N(int64(p.Version.Spec.Task.KillTimeout.Value()))))
	}
}

// batchJob returns a job whose instances each use the given number of GPUs for the given number of seconds.
func batchJob(name string, instances, gpus, seconds int, changes ...func(*job.Spec)) job.Spec {
	s := job.Spec{Name: name, Type: job.Batch, Count: &instances, Restart: &job.Restart{}, Task: job.Task{Command: strconv.Itoa(seconds), CPUs: float64(gpus), GPUs: gpus}}
	for _, change := range changes {
		change(&s)
	}
	return s
}

func ganged(s *job.Spec)      { s.Gang = true }
func preemptible(s *job.Spec) { s.Preemptible = true }
func inOneRack(s *job.Spec) {
	s.Constraints = append(s.Constraints, job.Constraint{Attribute: "rack", Same: true})
}

func onePerAgent(s *job.Spec) {
	s.Constraints = append(s.Constraints, job.Constraint{Attribute: "hostname", MaxPer: 1})
}
func priority(n int) func(*job.Spec) { return func(s *job.Spec) { s.Priority = n } }
func timeout(seconds int) func(*job.Spec) {
	return func(s *job.Spec) { s.Restart.Timeout = job.Duration(fmt.Sprint(seconds, "s")) }
}

func (m *market) submit(t *tenant, s job.Spec) {
	m.Helper()
	if err := s.Normalize(); err != nil {
		m.Fatal(err)
	}
	m.now = m.now.Add(time.Millisecond) // give each job its own time, so that the queue is in submission order
	t.Advance(m.now)
	if _, err := t.Submit(job.Submission{Jobs: []job.Spec{s}, Author: m.author}); err != nil {
		m.Fatal(err)
	}
	m.step(t)
}

func (m *market) step(t *tenant) {
	for range 1000 {
		out := t.Step()
		if !out.Change.IsEmpty() {
			var change job.Change
			data, _ := json.Marshal(out.Change) //nolint:errchkjson // if Marshal fails, so does the Unmarshal below
			if err := json.Unmarshal(data, &change); err != nil {
				m.Fatal(err)
			}
			t.state = t.state.Apply(change)
		}
		if t.wanting = out.Wanting; !m.carryOut(t, out) {
			m.seen["crashes"]++
			m.restart(t)
		} else if t.cache.Backlog() == 0 && (out.Wake.IsZero() || out.Wake.After(m.now)) {
			return
		}
	}
	m.Fatal("the core doesn't come to rest")
}

// carryOut applies a step's output as a master would. It returns false if the scheduler is killed midway.
func (m *market) carryOut(t *tenant, out Output) bool {
	for _, ev := range out.Events {
		m.checkPreemption(t, ev)
	}
	for _, a := range out.Answers {
		if len(a.Launches) > 0 && m.random.Float64() < m.crashes {
			return false
		}
		o := m.offers[a.Offer]
		if delete(m.offers, a.Offer); len(a.Launches) == 0 && !a.Again {
			t.filters[o.agent] = filter{o.room, m.now.Add(5 * time.Second)}
		}
		for _, l := range a.Launches {
			m.launch(t, o, l)
		}
	}
	for _, k := range out.Kill {
		if m.random.Float64() < m.crashes {
			return false
		}
		m.kill(t, k.ID)
	}
	if out.Revive {
		clear(t.filters)
	}
	return true
}

func (m *market) launch(t *tenant, o *simOffer, l placement.Launch) {
	s := &l.Version.Spec
	n := fleet.NeedOf(&s.Task)
	if !o.room.Covers(n.Amounts) || o.agent != l.Instance.Agent {
		m.Fatalf("%s doesn't fit its offer", l.Instance.ID)
	}
	for _, peer := range l.Peers {
		if slices.ContainsFunc(s.Constraints, func(c job.Constraint) bool { return c.Same }) && m.rackOf(peer.Agent) != m.rackOf(o.agent) {
			m.Fatalf("%s is in several racks", s.Name)
		}
	}
	if s.Gang && (len(l.Peers) != *s.Count || l.Peers[l.Instance.Index].ID != l.Instance.ID) {
		m.Fatalf("%s has the peers %v", l.Instance.ID, l.Peers)
	}
	seconds, _ := strconv.Atoi(s.Task.Command)
	o.room, m.tasks[l.Instance.ID] = o.room.Minus(n.Amounts), &simTask{Launch: l, team: t, need: n, ends: m.now.Add(time.Duration(seconds) * time.Second)}
	if t.started[s.Name].IsZero() {
		t.started[s.Name] = m.now
	}
}

func (m *market) rackOf(agent string) int {
	n, _ := strconv.Atoi(agent[1:])
	return n / 4
}

func (m *market) checkPreemption(t *tenant, ev job.Event) {
	var by string
	if ev.Instance == nil || ev.Before == nil || ev.Before.Dismissed {
		return
	} else if n, _ := fmt.Sscanf(ev.Instance.Message, "preempted by %s", &by); n == 0 {
		return
	}
	m.seen["preemptions"]++
	if victim := t.cache.Jobs[ev.Job].Spec(); !victim.Preemptible || victim.Priority >= t.cache.Jobs[by].Spec().Priority {
		m.Fatalf("%s has preempted %s", by, ev.Job)
	}
}

// list returns the agents. Their free resources exclude what tasks are using.
func (m *market) list() (all []*fleet.Agent) {
	used := map[string]fleet.Amounts{}
	for _, p := range m.tasks {
		used[p.Instance.Agent] = used[p.Instance.Agent].Plus(p.need.Amounts)
	}
	for _, a := range m.agents {
		a.Free = fleet.Room{Amounts: a.Total.Amounts.Minus(used[a.ID]), Ports: a.Total.Ports}
		all = append(all, &a)
	}
	return all
}

// unused returns the part of a team's quota that tasks aren't using.
func (m *market) unused(t *tenant) map[string]float64 {
	left := maps.Clone(t.quota)
	for name := range left {
		for _, p := range m.tasks {
			if p.team == t || t.sibling == p.team {
				left[name] -= p.need.Amounts[slices.Index(fleet.AmountNames[:], name)].Float()
			}
		}
	}
	return left
}

// headroom returns what can still be offered to a team.
func (m *market) headroom(t *tenant) fleet.Amounts {
	left := fleet.LimitOf(m.unused(t))
	for _, o := range m.offers {
		if o.team == t {
			left = left.Minus(o.room)
		}
	}
	return left
}

// allocate offers each agent's free resources to a team, and reports whether it made any offer.
func (m *market) allocate() (offered bool) {
	for _, a := range m.list() {
		for _, o := range m.offers {
			if o.agent == a.ID {
				a.Free.Amounts = a.Free.Amounts.Minus(o.room)
			}
		}
		for _, n := range m.random.Perm(len(m.teams)) {
			t := m.teams[n]
			room, f := a.Free.Amounts.Minus(a.Free.Amounts.Minus(m.headroom(t))), t.filters[a.ID]
			if !t.wanting || room[0] == 0 || f.until.After(m.now) && f.refused.Covers(room) {
				continue
			}
			m.serial++
			id := strconv.Itoa(m.serial)
			m.offers[id], a.Free.Amounts, offered = &simOffer{t, a.ID, room, m.now}, room, true
			if t.Queue.Offered(fleet.Offer{ID: id, Agent: *a}); m.random.IntN(2) == 0 { // sometimes run a step between offers
				m.step(t)
			}
			break
		}
	}
	for _, t := range m.teams {
		m.step(t)
	}
	return offered
}

func (m *market) pass(seconds int) {
	for range seconds {
		m.now = m.now.Add(time.Second)
		for _, t := range m.teams {
			t.Advance(m.now)
			t.Queue.Listing()
		}
		lists := make([][]*fleet.Agent, len(m.teams)) // list the agents before runTasks, so that the lists are stale when they arrive
		for n := range lists {
			lists[n] = m.list()
		}
		m.runTasks()
		for n, t := range m.teams {
			t.Queue.SetLimit(t.quota, m.unused(t))
			t.SetAgents(lists[n])
			m.step(t)
		}
		for n := 0; n < 10 && m.allocate(); n++ {
			m.seen["allocations"]++
		}
		m.checkGangs()
	}
}

func (m *market) runTasks() {
	for _, p := range step.Sorted(m.tasks) {
		switch id, over := p.Instance.ID, !m.now.Before(p.ends); {
		case p.killed && over:
			m.report(p.team, id, mesos.TaskState_TASK_KILLED)
		case p.killed:
		case !p.running:
			p.running = true
			m.report(p.team, id, mesos.TaskState_TASK_RUNNING)
		case over:
			m.report(p.team, id, mesos.TaskState_TASK_FINISHED)
		case m.random.Float64() < m.failures:
			m.seen["failures"]++
			m.report(p.team, id, mesos.TaskState_TASK_FAILED)
		}
	}
}

// checkGangs checks that no offer is held for long, and that no gang keeps running with only some of its tasks.
func (m *market) checkGangs() {
	for _, o := range m.offers {
		if m.seen["held offers"]++; m.now.Sub(o.since) > 2*gang.Period+time.Second {
			m.Fatalf("%s has held an offer since %v", o.team.name, o.since)
		}
	}
	for _, t := range m.teams {
		running, before := map[string]int{}, t.broken
		for _, p := range m.tasks {
			if p.team == t && !p.killed && p.Version.Spec.Gang {
				running[p.Instance.Job]++
			}
		}
		t.broken = map[string]time.Time{}
		for name, n := range running {
			if e := t.cache.Jobs[name]; n+e.LastRun().Succeeded != *e.Spec().Count {
				t.broken[name] = step.Earlier(before[name], m.now)
				if t.quota == nil || m.now.Sub(t.broken[name]) > step.Patience {
					m.Fatalf("%s has %d tasks", name, n)
				}
			}
		}
	}
}

// finish waits until all jobs have succeeded.
func (m *market) finish(seconds int) {
	m.Helper()
	for _, t := range m.teams {
		for _, j := range t.state.Jobs() {
			for ; t.state.Job(j.Name).LastRun().Phase != job.Succeeded; seconds-- {
				if j = t.state.Job(j.Name); seconds < 0 || j.LastRun().Phase == job.Failed {
					m.Fatalf("%s of %s: %+v: %s", j.Name, t.name, j.LastRun(), j.Waiting)
				}
				m.pass(1)
			}
		}
	}
}

// running returns how many tasks each job has, except for those that are being killed.
func (m *market) running() map[string]int {
	counts := map[string]int{}
	for _, p := range m.tasks {
		if !p.killed {
			counts[p.Instance.Job]++
		}
	}
	return counts
}

func (m *market) expect(got any, want string) {
	if m.Helper(); fmt.Sprint(got) != want {
		m.Fatalf("got %v, want %s", got, want)
	}
}
