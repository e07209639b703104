package master

import (
	"log/slog"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
)

// shutDownOrphans shuts a framework down on the agents where it has only orphans. It may take several steps.
func (m *Master) shutDownOrphans(f *Framework) {
	loop.Each(m.budget, slices.Sorted(maps.Keys(m.orphans)), func(agent string) {
		a := m.agents.get(agent)
		if a == nil || m.runsOn(f.ID, agent) {
			return
		}
		if i, found := slices.BinarySearchFunc(a.Uses, f.ID, compareUse); found && a.Uses[i].principal == f.Principal {
			m.tell(a, shutdownFramework(f.ID))
		}
	})
}

// killOrphan kills a task that belongs to none of the master's frameworks. Several agents may have one with the same ids.
func (m *Master) killOrphan(ev KillTask) {
	ref := taskRef{ev.Framework, ev.Task}
	code, message := ReplyNotFound, NoTask
	loop.Each(m.budget, slices.Sorted(maps.Keys(m.orphans)), func(agent string) {
		o, a := m.orphans[agent], m.agents.get(agent)
		if o == nil || a == nil {
			return
		}
		if _, found := o.tasks[ref]; !found {
			return
		}
		if !a.Connected {
			code, message = ReplyConflict, "the task's agent isn't connected; kill the task once the agent is back"
			return
		}
		msg := &linkv1.KillTask{FrameworkId: ref.framework, TaskId: ref.task, KilledBy: ev.by()}
		if ev.Policy != nil {
			msg.KillPolicy = encode(ev.Policy)
		}
		m.info("killing a task without a framework", slog.String("agent", agent), slog.String("framework", ref.framework),
			slog.String("task", ref.task), slog.String("principal", ev.Principal))
		m.tell(a, &linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: msg}})
		code, message = ReplyOK, ""
	})
	m.budget.Then(func() { m.reply(ev.Reply, code, message) })
}
