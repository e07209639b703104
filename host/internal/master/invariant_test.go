package master

import (
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// check fails the test if the state is inconsistent.
func (r *rig) check() {
	r.t.Helper()
	if r.m.stopped || r.measure != nil {
		return
	}
	s := r.m.State()
	used, offered := map[string]resource.Resources{}, map[string]resource.Resources{}
	r.checkOffers(s, offered)
	midway := r.m.Unfinished()
	if n := s.recoveredAgents.len(); !midway && r.mirror.expected != n {
		r.t.Fatalf("the allocator expects %d agents, the master %d", r.mirror.expected, n)
	}
	for t := range s.Tasks("") {
		if s.Framework(t.Framework) == nil || s.Agent(t.Agent) == nil && !midway {
			r.t.Fatalf("task %s outlives its framework or agent", t.ID)
		}
		if !t.freed {
			key := t.Agent + "/" + t.Framework
			used[key] = mustAdd(r.t, used[key], t.Resources)
		}
		if Terminal(t.State) != t.freed {
			r.t.Fatalf("task %s is %s, and freed = %v", t.ID, t.State, t.freed)
		}
	}
	for e := range s.Executors("") {
		if key := e.Agent + "/" + e.Framework; !e.Resources.IsEmpty() {
			used[key] = mustAdd(r.t, used[key], e.Resources)
		}
	}
	for a := range s.Agents() {
		r.checkAgent(s, a, used, offered)
	}
	r.checkIndexes(s)
	if !midway {
		r.mirror.check(r.t, s)
	}
}

// checkOffers checks that each offer has a framework and an agent. It adds up the offered resources.
func (r *rig) checkOffers(s *State, offered map[string]resource.Resources) {
	r.t.Helper()
	midway := r.m.Unfinished()
	for o := range s.Offers() {
		f, a := s.Framework(o.Framework), s.Agent(o.Agent)
		if f == nil || !midway && (!f.Connected || !f.HasRole(o.Role)) {
			r.t.Fatalf("offer %s outlives its framework", o.ID)
		}
		if a == nil || !midway && !a.Connected {
			r.t.Fatalf("offer %s outlives its agent", o.ID)
		}
		if o.Resources.IsEmpty() {
			continue // what is left of an ACCEPT in progress
		}
		key := o.Agent + "/" + o.Framework
		offered[key] = mustAdd(r.t, offered[key], o.Resources)
	}
}

// checkAgent checks that an agent's accounting is correct and agrees with its tasks and offers.
func (r *rig) checkAgent(s *State, a *Agent, used, offered map[string]resource.Resources) {
	r.t.Helper()
	all := a.Free
	for _, u := range a.Uses {
		key := a.ID + "/" + u.Framework
		if ending := r.ending(a.ID, u.Framework); !r.m.Unfinished() && !u.Ending.Equal(ending) {
			r.t.Fatalf("agent %s: %s of framework %s are ending, but its orphans have %s", a.ID, u.Ending, u.Framework, ending)
		}
		if !u.Used.Equal(mustAdd(r.t, used[key], u.Ending)) || !u.Offered.Equal(offered[key]) {
			r.t.Fatalf("agent %s: framework %s uses %s and is offered %s, but its tasks and offers have %s and %s",
				a.ID, u.Framework, u.Used, u.Offered, used[key], offered[key])
		}
		if u.Used.IsEmpty() && u.Offered.IsEmpty() {
			r.t.Fatalf("agent %s has an empty entry for %s", a.ID, u.Framework)
		}
		delete(used, key)
		delete(offered, key)
		all = mustAdd(r.t, all, mustAdd(r.t, u.Used.Unallocate(), u.Offered.Unallocate()).NonShared()) // shared volumes stay free
	}
	for _, sums := range []map[string]resource.Resources{used, offered} {
		for key, sum := range sums {
			if strings.HasPrefix(key, a.ID+"/") && !sum.IsEmpty() {
				r.t.Fatalf("agent %s has no entry for the %s of %s", a.ID, sum, key)
			}
		}
	}
	if !a.overcommitted && !all.Equal(a.Total) {
		r.t.Fatalf("agent %s: resources add up to %s, want %s", a.ID, all, a.Total)
	}
	if orphans := r.m.orphans[a.ID]; orphans != nil && !r.m.Unfinished() {
		var held resource.Resources
		for _, t := range orphans.tasks {
			held = mustAdd(r.t, held, t.holds)
		}
		if !held.Equal(orphans.held) || !a.Total.Equal(a.reported.Minus(held)) {
			r.t.Fatalf("agent %s has a total of %s out of %s; its orphans use %s, recorded as %s", a.ID, a.Total, a.reported, held, orphans.held)
		}
	}
	_, unreachable := s.Unreachable(a.ID)
	if unreachable || s.recoveredAgents.get(a.ID) != nil {
		r.t.Fatalf("agent %s is registered, but also unreachable or recovered", a.ID)
	}
}

// ending adds up what the orphans of a removed framework use on an agent.
func (r *rig) ending(agent, framework string) (sum resource.Resources) {
	if o := r.m.orphans[agent]; o != nil {
		for ref, t := range o.tasks {
			if ref.framework == framework {
				sum = mustAdd(r.t, sum, t.ending)
			}
		}
	}
	return sum
}

// checkIndexes checks that the indexes agree with the state.
func (r *rig) checkIndexes(s *State) {
	r.t.Helper()
	checkTable(r.t, &r.m.completedFrameworks)
	checkTable(r.t, &r.m.agents)
	checkTable(r.t, &r.m.unreachableAgents)
	checkTable(r.t, &r.m.goneAgents)
	checkTable(r.t, &r.m.identities)
	checkTable(r.t, &r.m.tasks)
	checkTable(r.t, &r.m.operations)
	checkTable(r.t, &r.m.completedTasks)
	checkTable(r.t, &r.m.unreachableTasks)
	checkTable(r.t, &r.m.offers)
	r.checkAccounts(s)
	for f := range s.Frameworks() {
		var counts TaskCounts
		for t := range s.Tasks(f.ID) {
			counts[t.State]++
		}
		for state, n := range counts {
			if f.TasksByState[state] < n {
				r.t.Fatalf("framework %s counts %d tasks in state %d, but has %d", f.ID, f.TasksByState[state], state, n)
			}
		}
		for _, state := range []mesos.TaskState{
			mesos.TaskState_TASK_STAGING, mesos.TaskState_TASK_STARTING, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_KILLING,
		} {
			if f.TasksByState[state] != counts[state] {
				r.t.Fatalf("framework %s counts %d tasks in state %d, but has %d", f.ID, f.TasksByState[state], state, counts[state])
			}
		}
	}
}

// checkTable checks that a table's indexes have each of its objects in its place, and nothing else.
func checkTable[T any](t failer, x *table[T]) {
	t.Helper()
	for i, index := range x.indexes {
		n := 0
		for v := range x.tree.below("") {
			n++
			if p := index.place(v); index.size(p.group) == 0 || !index.groups[p.group].Has(member{p.order, x.key(v)}) {
				t.Fatalf("index %d doesn't have %+v", i, v)
			}
		}
		sum := 0
		for _, g := range index.groups {
			sum += max(g.Len(), 1) // an empty group must not stay
		}
		if sum != n {
			t.Fatalf("index %d has %d objects, want %d", i, sum, n)
		}
	}
}

// inheritedBytes adds up what each principal has from before a failover.
func (r *rig) inheritedBytes(s *State) map[string]int {
	sizes := map[string]int{}
	tasks, executors := slices.AppendSeq(slices.Collect(s.Tasks("")), s.UnreachableTasks("")), slices.Collect(s.Executors(""))
	for _, on := range r.m.orphans {
		for _, o := range on.tasks {
			tasks, executors = append(tasks, o.task), append(executors, o.executor)
		}
	}
	for _, t := range tasks {
		if t != nil && t.proven {
			sizes[t.inheritedBy.Value().principal] += t.launchedSize()
		}
	}
	for _, e := range executors {
		if e != nil && e.proven {
			sizes[e.inheritedBy.Value().principal] += e.launchedSize()
		}
	}
	for o := range s.Operations() {
		if o.proven {
			sizes[o.principal] += o.size()
		}
	}
	for f := range s.Frameworks() {
		if f.Recovered {
			addTo(sizes, f.Principal, f.inherited)
		}
	}
	return sizes
}

// checkAccounts checks that everybody is charged for what they make the master keep.
func (r *rig) checkAccounts(s *State) {
	r.t.Helper()
	type sums struct{ present, past int }
	want := map[holder]sums{}
	add := func(a *account, present, past int) {
		for ; a != nil; a = a.shared {
			sum := want[a.holder]
			want[a.holder] = sums{sum.present + present, sum.past + past}
		}
	}
	sent := map[*sentDescription]bool{nil: true}
	addTask := func(t *Task) {
		if add(t.account, t.size(), 0); !sent[t.sent] {
			sent[t.sent] = true
			add(t.account, t.sent.size, 0)
		}
	}
	for f := range s.Frameworks() {
		if f.Recovered != (f.account.kind == aPeer) {
			r.t.Fatalf("framework %s is paid for by %v", f.ID, f.account.holder)
		}
		add(f.account, sizeOf(f.Info(), f.Constraints)+requestsSize(f.requests), 0)
	}
	for t := range s.Tasks("") {
		addTask(t)
	}
	for t := range s.UnreachableTasks("") {
		addTask(t)
	}
	for t := range s.CompletedTasks("") {
		add(t.account, 0, t.size())
	}
	for a := range s.Agents() {
		add(r.m.agentAccount(a), a.charged, 0)
	}
	for o := range r.m.owners.tree.below("") {
		if o.peer != "" {
			add(&account{holder: holder{aPeer, o.peer}}, ownerSize(o.Principal), 0)
		}
	}
	for i := range r.m.identities.tree.below("") {
		if i.certificate != "" {
			add(&account{holder: holder{aPeer, i.certificate}}, i.size(), 0)
		}
	}
	for e := range s.Executors("") {
		add(e.account, e.size(), 0)
	}
	for _, on := range r.m.orphans {
		for _, o := range on.tasks {
			if t := o.task; t != nil && t.account.kind == aPrincipal {
				addTask(t)
			}
			if e := o.executor; e != nil && e.account.kind == aPrincipal {
				add(e.account, e.size(), 0)
			}
		}
	}
	for o := range s.Operations() {
		add(o.account, o.size(), 0)
	}
	for principal, size := range r.inheritedBytes(s) {
		add(&account{holder: holder{aPrincipal, principal}}, size, 0)
	}
	if len(want) != len(r.m.accounts) {
		r.t.Fatalf("there are %d accounts, want %d", len(r.m.accounts), len(want))
	}
	for who, sum := range want {
		if got := r.m.accounts[who]; got == nil || got.present != sum.present || got.past != sum.past {
			r.t.Fatalf("account of %v is %+v, want %+v", who, got, sum)
		}
	}
	held := 0
	for _, c := range r.m.conns {
		held += c.held
	}
	for _, incoming := range r.m.incoming {
		held -= incoming
	}
	// The master may still work on registrations of connections that have ended.
	if held > 0 || held < 0 && len(r.m.turns) == 0 && !r.m.Unfinished() {
		r.t.Fatalf("%d bytes too many of incoming registrations are counted", -held)
	}
}

func mustAdd(t failer, a, b resource.Resources) resource.Resources {
	t.Helper()
	sum, err := a.Add(b)
	if err != nil {
		t.Fatalf("add: %v", err)
	}
	return sum
}

// mirror is what an allocator knows from a snapshot and the updates after it.
type mirror struct {
	demand     demandMirror
	seq        uint64
	expected   int           // agents
	offered    time.Duration // of the latest Recovered
	agents     map[string]allocator.Agent
	frameworks map[string]allocator.Framework
	uses       map[string]resource.Resources // by agent and framework
	proposed   map[uint64]allocator.Allocation
	lending    lendingMirror
}

func newMirror(s allocator.Snapshot) *mirror {
	m := &mirror{
		seq: s.Sequence, agents: map[string]allocator.Agent{}, frameworks: map[string]allocator.Framework{},
		uses: map[string]resource.Resources{}, proposed: map[uint64]allocator.Allocation{},
	}
	for _, u := range s.Updates {
		m.apply(nil, u)
	}
	return m
}

func (m *mirror) update(t failer, e AllocatorUpdate) {
	t.Helper()
	if e.Seq != m.seq+1 {
		t.Fatalf("update %d follows update %d", e.Seq, m.seq)
	}
	m.seq = e.Seq
	m.apply(t, e.Update)
}

// answer adds the proposals that were accepted.
func (m *mirror) answer(t failer, e AllocatorAnswer) {
	for _, a := range e.Answers {
		if p := m.proposed[a.ID]; a.Accepted() {
			key := p.Agent + "/" + p.Framework
			m.uses[key] = mustAdd(t, m.uses[key], p.Resources.Allocate(p.Role))
			m.lending.accepted(p)
		}
		delete(m.proposed, a.ID)
	}
}

func (m *mirror) apply(t failer, u allocator.Update) {
	m.demand.apply(t, m, u)
	m.lending.apply(u)
	switch u := u.(type) {
	case allocator.AgentAdded:
		m.agents[u.Agent.ID] = u.Agent
		for _, use := range u.Uses {
			m.uses[u.Agent.ID+"/"+use.Framework] = use.Resources
		}
	case allocator.AgentChanged:
		if _, known := m.agents[u.Agent.ID]; !known {
			t.Fatalf("agent %s changed, but was never added", u.Agent.ID)
		}
		m.agents[u.Agent.ID] = u.Agent
	case allocator.AgentRemoved:
		delete(m.agents, u.ID)
		for key := range m.uses {
			if strings.HasPrefix(key, u.ID+"/") {
				delete(m.uses, key)
			}
		}
	case allocator.AgentsExpected:
		m.expected = u.Count
	case allocator.FrameworkAdded:
		if _, known := m.frameworks[u.Framework.ID]; known {
			t.Fatalf("framework %s was added twice", u.Framework.ID)
		}
		m.frameworks[u.Framework.ID] = u.Framework
	case allocator.FrameworkChanged:
		if _, known := m.frameworks[u.Framework.ID]; !known {
			t.Fatalf("framework %s changed, but was never added", u.Framework.ID)
		}
		m.frameworks[u.Framework.ID] = u.Framework
	case allocator.FrameworkRemoved:
		delete(m.frameworks, u.ID)
	case allocator.Revived:
		f := m.frameworks[u.Framework]
		f.Suppressed = without(f.Suppressed, u.Roles)
		m.frameworks[u.Framework] = f
	case allocator.Allocated:
		key := u.Agent + "/" + u.Framework
		m.uses[key] = mustAdd(t, m.uses[key], u.Resources)
	case allocator.Converted:
		a := m.agents[u.Agent]
		a.Total = replace(a.Total, conversion.Conversion{From: u.From, To: u.To}.Unallocate())
		m.agents[u.Agent] = a
		if u.Framework != "" {
			key := u.Agent + "/" + u.Framework
			m.uses[key] = replace(m.uses[key], conversion.Conversion{From: u.From, To: u.To})
		}
	case allocator.Recovered:
		if _, known := m.agents[u.Agent]; !known {
			t.Fatalf("resources were returned on unknown agent %s", u.Agent)
		}
		m.offered = u.Offered
		key := u.Agent + "/" + u.Framework
		rest, err := m.uses[key].Sub(u.Resources)
		if err != nil {
			t.Fatalf("resources were returned that were not in use: %v", err)
		}
		if m.uses[key] = rest; rest.IsEmpty() {
			delete(m.uses, key)
		}
	}
}

// check compares the mirror with a new snapshot.
func (m *mirror) check(t failer, s *State) {
	t.Helper()
	now := newMirror(s.AllocatorSnapshot())
	if now.seq != m.seq {
		t.Fatalf("the snapshot has sequence %d after update %d", now.seq, m.seq)
	}
	m.demand.check(t, &now.demand, s)
	m.lending.check(t, &now.lending)
	if now.expected != m.expected {
		t.Fatalf("the updates expect %d agents, a snapshot %d", m.expected, now.expected)
	}
	if len(now.agents) != len(m.agents) || len(now.frameworks) != len(m.frameworks) || len(now.uses) != len(m.uses) {
		t.Fatalf("the updates add up to %d agents, %d frameworks, %d uses; a snapshot has %d, %d, %d\n%v\n%v",
			len(m.agents), len(m.frameworks), len(m.uses), len(now.agents), len(now.frameworks), len(now.uses), m.uses, now.uses)
	}
	for key, use := range now.uses {
		if !m.uses[key].Equal(use) {
			t.Fatalf("%s: the updates add up to %s, a snapshot has %s", key, m.uses[key], use)
		}
	}
	for id, a := range now.agents {
		if was := m.agents[id]; was.Active != a.Active || !was.Total.Equal(a.Total) {
			t.Fatalf("agent %s: the updates add up to %+v, a snapshot has %+v", id, was, a)
		}
	}
	for id, f := range now.frameworks {
		was := m.frameworks[id]
		if was.Active != f.Active || !slices.Equal(was.Roles, f.Roles) || !slices.Equal(was.Suppressed, f.Suppressed) {
			t.Fatalf("framework %s: the updates add up to %+v, a snapshot has %+v", id, was, f)
		}
	}
}
