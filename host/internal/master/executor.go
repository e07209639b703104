package master

import (
	"crypto/hmac"
	"errors"
	"iter"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Executor is a custom or default executor, from its first launch until its agent reports its end. Command tasks have none. An
// Executor never changes.
type Executor struct {
	Framework, Agent, ID string
	// Encoded is the encoded ExecutorInfo, in the same form as Task.Encoded.
	Encoded []byte
	// Resources are its own, without those of its tasks.
	Resources resource.Resources

	account *account
	tenancy tenancy
	// inheritedBy and proven are as in Task.
	inheritedBy tenancy
	proven      bool
	// borrows is set if the executor has the mark of a borrower. Then so do all its tasks.
	borrows bool
}

// reportedExecutor is an executor that an agent has.
type reportedExecutor struct {
	Executor
	proof []byte
}

// maxExecutors is how many executors a framework can have on one agent. Each offer lists them.
const maxExecutors = 1000

// Info decodes the ExecutorInfo.
func (e *Executor) Info() *mesos.ExecutorInfo {
	info := &mesos.ExecutorInfo{}
	mustDecode(e.Encoded, info)
	return info
}

// Executors returns a framework's executors, sorted by agent and id. An empty id means those of all frameworks.
func (s *State) Executors(framework string) iter.Seq[*Executor] {
	return s.executors.below(taskPrefix(framework))
}

func executorKey(framework, agent, id string) string { return taskKey(framework, agent) + "\x00" + id }

func (e *Executor) key() string { return executorKey(e.Framework, e.Agent, e.ID) }

func (e *Executor) size() int {
	if e.account.kind == anAgent {
		return reportedSize(e.Encoded, e.Resources)
	}
	return e.launchedSize()
}

func (e *Executor) launchedSize() int {
	return taskOverhead + len(e.Encoded) + keyCopies*(len(e.Framework)+len(e.ID)) + excessOf(e.Resources)
}

// executorPrefix tells executors from tasks among an agent's orphans. The ids of tasks have no slashes.
const executorPrefix = "executor/"

// executorRef is an executor's name among an agent's orphans.
func executorRef(framework, id string) taskRef { return taskRef{framework, executorPrefix + id} }

func (t *tables) initExecutors(m *Master) {
	t.executors = newTable(m, (*Executor).key)
	t.executors.count = func(e *Executor, n int) {
		m.chargeReported(e.account, e.size(), n)
		m.countInherited(e.inheritedBy, e.proven, e.launchedSize(), e.Resources, n)
		m.launched.count(e.tenancy, e.Encoded, e.Resources, n)
		m.countFramework(presence{e.Framework, e.Agent}, e.tenancy, e.account, n)
	}
	t.executorsOn = newIndex(&t.executors, func(e *Executor) place { return place{group: e.Agent} })
	t.executorsOf = newIndex(&t.executors, func(e *Executor) place { return place{e.Framework, e.Agent} })
	t.executorsAt = newIndex(&t.executors, func(e *Executor) place { return place{group: taskKey(e.Framework, e.Agent)} })
}

// executorIDs returns the executors that an offer's framework has on its agent.
func executorIDs(all *rows[Executor], o *Offer) (ids []*mesos.ExecutorID) {
	if all.len() == 0 {
		return nil
	}
	for e := range all.below(executorKey(o.Framework, o.Agent, "")) {
		ids = append(ids, &mesos.ExecutorID{Value: &e.ID})
	}
	return ids
}

// runsOn reports whether a framework has a task or an executor on an agent.
func (m *Master) runsOn(framework, agent string) bool {
	return m.tasksOf.find(framework, agent) != nil || m.executorsOf.find(framework, agent) != nil
}

// hasExecutor reports whether the agent has an executor with this ID. A command task counts as its own executor.
func (m *Master) hasExecutor(agent, framework, id string) bool {
	if t := m.tasks.get(taskKey(framework, id)); t != nil && t.Agent == agent || m.executors.get(executorKey(framework, agent, id)) != nil {
		return true
	}
	o := m.orphans[agent]
	if o == nil {
		return false
	}
	_, executor := o.tasks[executorRef(framework, id)]
	_, task := o.tasks[taskRef{framework, id}]
	return executor || task
}

// dropExecutor removes an executor and releases its resources.
func (m *Master) dropExecutor(e *Executor) {
	m.executors.remove(e.key())
	m.repayExecutor(e)
	m.freeUsed(e.Framework, e.Agent, e.Resources)
}

// orphanExecutors turns the executors of a removed or evicted framework into orphans. It may take several steps.
func (m *Master) orphanExecutors(framework string) {
	m.executorsOf.each(framework, func(e *Executor) {
		m.executors.remove(e.key())
		m.repayExecutor(e)
		m.leaveOrphan(executorRef(framework, e.ID), e.Agent, orphan{ending: e.Resources, foreign: true, executor: e})
	})
}

// executorExited releases the resources of an executor that has ended, and tells its framework.
func (m *Master) executorExited(a *Agent, msg *linkv1.ExecutorExited) {
	m.count(countExitedExecutor)
	framework, id := msg.GetFrameworkId(), msg.GetExecutorId()
	if o := m.orphans[a.ID]; o != nil {
		if t, found := o.tasks[executorRef(framework, id)]; found {
			o.drop(executorRef(framework, id))
			m.orphanChanged(m.editAgent(a.ID), t)
			return
		}
	}
	if e := m.executors.get(executorKey(framework, a.ID, id)); e != nil {
		m.dropExecutor(e)
	}
	m.executorFailure(a, framework, id, msg.GetStatus())
}

func (m *Master) executorFailure(a *Agent, framework, id string, status int32) {
	if f := m.frameworkOn(a, framework); f != nil {
		m.send(f, &scheduler.Event{Type: scheduler.Event_FAILURE.Enum(), Failure: &scheduler.Event_Failure{
			AgentId: &mesos.AgentID{Value: proto.String(a.ID)}, ExecutorId: &mesos.ExecutorID{Value: &id}, Status: &status,
		}})
	}
}

// readExecutors adds the executors that an agent reports. They have no Agent yet.
func (r *report) readExecutors(all []*linkv1.Executor) error {
	for _, le := range all {
		info := &mesos.ExecutorInfo{}
		err := decodeReported(le.GetExecutorInfo(), info)
		e := Executor{Framework: le.GetFrameworkId(), ID: info.GetExecutorId().GetValue(), Encoded: le.GetExecutorInfo()}
		if errors.Join(err, validateID(e.Framework), validateID(e.ID)) != nil {
			r.malformed++
			continue
		}
		e.Resources = readUsed(info.GetResources())
		re := reportedExecutor{Executor: e}
		if len(le.GetProof()) == proofSize {
			re.proof = le.GetProof()
		}
		r.executors = append(r.executors, re)
		r.size += reportedSize(e.Encoded, e.Resources)
		if err := r.addExcess(e.Resources); err != nil {
			return err
		}
	}
	return nil
}

// reconcileExecutors makes the master's executors on a returning agent those that the agent reports.
func (m *Master) reconcileExecutors(agent string, r *registration) {
	reported := make(map[string]bool, len(r.executors))
	loop.Each(m.budget, r.executors, func(e reportedExecutor) { reported[executorKey(e.Framework, agent, e.ID)] = true })
	m.executorsOn.each(agent, func(e *Executor) {
		if !reported[e.key()] || !m.isOwners(r, m.frameworks.get(e.Framework)) {
			m.dropExecutor(e)
			m.executorFailure(m.agents.get(agent), e.Framework, e.ID, -1)
		}
	})
	loop.Each(m.budget, r.executors, func(re reportedExecutor) {
		e := re.Executor
		e.Agent = agent
		f := m.frameworks.get(e.Framework)
		foreign := f == nil || f.leaving || !m.isOwners(r, f)
		switch {
		case m.executors.get(e.key()) != nil:
		case foreign || m.executorsAt.size(taskKey(e.Framework, agent)) >= maxExecutors:
			m.adoptOrphan(agent, r, executorRef(e.Framework, e.ID), e.Resources, foreign)
		default:
			a := m.editAgent(agent)
			e.account, e.Resources = m.agentAccount(a), m.adoptUsed(a, e.Framework, e.Resources)
			e.inheritedBy, e.proven = inheritedBy(f, a), re.proof != nil && hmac.Equal(re.proof, m.executorProof(f.Principal, &e))
			m.adoptBorrowingExecutor(&e)
			if m.executors.put(&e); e.proven {
				m.inheritFramework(f)
			}
		}
	})
}
