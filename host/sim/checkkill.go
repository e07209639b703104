package sim

import (
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// killCheck checks that each KILL is answered with exactly one final update.
type killCheck struct {
	c *agentCheck
	// done is set once the agent leaves for good and has ended all of its tasks.
	done bool
	// taken has the tasks, by framework and id, that the agent has accepted, even if it refused them at once.
	taken map[[2]string]bool
	// told maps tasks, by framework and id, to the uuid of their final update.
	told map[[2]string]string
}

func (k *killCheck) init(c *agentCheck) {
	k.c, k.taken, k.told = c, map[[2]string]bool{}, map[[2]string]string{}
}

// stepped checks the effects of an event.
func (k *killCheck) stepped(ev agent.Event, effects []agent.Effect) {
	kill := k.c.heard(ev).GetKillTask()
	if kill == nil || !k.c.p.a.State().Registered || k.done || !k.unknown(kill) {
		kill = nil
	}
	for _, e := range effects {
		switch e := e.(type) {
		case agent.Append:
			k.wrote(e.Ops)
		case agent.Exit, agent.Sync:
			_, leaves := e.(agent.Exit)
			k.done = k.done || leaves || forgets(e)
		case agent.SendMaster:
			if u := e.Msg.GetUpdate(); u != nil && k.said(u) == kill.GetTaskId() {
				kill = nil
			}
		}
	}
	if kill != nil {
		k.c.p.w.violate("%s does not answer a KILL of unknown task %s", k.c.p.name, kill.GetTaskId())
	}
}

// wrote records the tasks that the agent is about to store. That may take a while.
func (k *killCheck) wrote(ops []record.Op) {
	for _, op := range ops {
		if kind, rest, _ := strings.Cut(op.Key, "/"); kind == "task" && op.Value != nil {
			framework, task, _ := strings.Cut(rest, "/")
			k.taken[[2]string{framework, task}] = true
		}
	}
}

// unknown reports whether no agent has stored the task or is about to.
func (k *killCheck) unknown(kill *linkv1.KillTask) bool {
	t := k.c.p.w.ledger.task(kill.GetFrameworkId(), kill.GetTaskId())
	f := k.c.p.a.State().Framework(kill.GetFrameworkId())
	known := f != nil && f.Executor(kill.GetTaskId()) != nil || k.taken[[2]string{kill.GetFrameworkId(), kill.GetTaskId()}]
	return t != nil && t.on == nil && !known && !k.c.ended[kill.GetFrameworkId()]
}

func forgets(e agent.Effect) bool {
	s, ok := e.(agent.Sync)
	if !ok {
		return false
	}
	_, ok = s.Op.(agent.ForgetAgent)
	return ok
}

// said checks that a task gets no updates after its final one. It returns the task's id.
func (k *killCheck) said(u *linkv1.StatusUpdate) string {
	s := decode[mesos.TaskStatus](u.GetStatus())
	task := [2]string{u.GetFrameworkId(), s.GetTaskId().GetValue()}
	if end, ended := k.told[task]; ended && end != string(u.GetUuid()) {
		k.c.p.w.violate("%s sends %s for task %s after its final update", k.c.p.name, s.GetState(), task[1])
	}
	if master.Terminal(s.GetState()) {
		k.told[task] = string(u.GetUuid())
	}
	return task[1]
}
