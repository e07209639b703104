package master

import mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"

// Reconciled reports whether the agent is connected, and the master has added all the tasks that it has reported.
func (a *Agent) Reconciled() bool { return a.ready }

// Launched finds a task that a master has launched on an agent, and that hasn't ended. The agent's word isn't enough; see proof.go. If task is
// empty, it finds the executor, and describes it as a task without an ID. It returns the size of the description, and a function that decodes
// it, or nil if there is none.
func (s *State) Launched(agent, framework, task, executor string) (size int, decode func() *mesos.TaskInfo) {
	if task != "" {
		t := s.Task(framework, task)
		if t == nil || t.Agent != agent || Terminal(t.State) || t.reported && !t.proven {
			return 0, nil
		}
		return len(t.Encoded), t.Info
	}
	e := s.executors.get(executorKey(framework, agent, executor))
	if e == nil || e.account.kind == anAgent && !e.proven { // agents pay for what they have reported
		return 0, nil
	}
	return len(e.Encoded), func() *mesos.TaskInfo {
		info := e.Info()
		return &mesos.TaskInfo{Executor: info, Labels: info.GetLabels(), Resources: info.GetResources()}
	}
}
