//go:build !race

package sim_test

// drf is the allocator's folder, as seen from host/internal.
const drf = "../../plugins/allocator-drf/drf/"

// plantedBugs are mistakes that a change could really make.
var plantedBugs = []planted{
	{
		"an acknowledgement also removes the next update", "agent/stream.go",
		"t.stream.waiting = t.stream.waiting[1:]", "t.stream.waiting = t.stream.waiting[min(2, len(t.stream.waiting)):]",
	},
	{
		"any acknowledgement counts for the oldest update", "agent/stream.go",
		"u == nil || !bytes.Equal(u.uuid, m.GetUuid())", "u == nil || !bytes.Equal(u.uuid, u.uuid)",
	},
	{
		"an agent acts before it writes", "agent/agent.go",
		"append([]Effect{Append{Ops: a.ops}}, effects...)", "append(effects, Append{Ops: a.ops})",
	},
	{
		"a failed write is ignored", "loop/effect/agent.go",
		`return fmt.Errorf("write to the run store: %w", err)`, `return nil`,
	},
	{
		"an agent obeys a master whose epoch is over", "agent/master.go",
		"e.Epoch < a.epoch", "e.Epoch < 0",
	},
	{
		"unacknowledged updates are never repeated", "agent/stream.go",
		"a.setTimer(t.timer(TimerUpdate), t.stream.backoff)", "",
	},
	{
		"updates aren't repeated when a framework subscribes again", "agent/framework.go",
		"a.resumeUpdates(f)\n", "\n",
	},
	{
		"a command that ignores SIGTERM keeps running", "agent/kill.go",
		"a.setTimer(t.timer(TimerKill), grace)", "",
	},
	{
		"a KILL for an unknown task isn't answered", "agent/kill.go",
		"if f != nil && f.terminating || over {", "if f != nil && f.terminating || over || true {",
	},
	{
		"a task is reported as unknown after its end", "agent/kill.go",
		"if f != nil && f.terminating || over {", "if f != nil && f.terminating || over && false {",
	},
	{
		"a restarted agent forgets its running containers", "agent/recover.go",
		"func (a *Agent) resumeRunning(c *container, pid int) {", "func (a *Agent) resumeRunning(c *container, pid int) {\n\tdelete(a.containers, c.id)\n\treturn",
	},
	{
		"an ended task keeps its resources on the agent", "agent/resources.go",
		"if !*held {", "if true {",
	},
	{
		"a task outlives its group", "agent/group.go",
		"if t.kill == nil {", "if false {",
	},
	{
		"a launch that never reached its executor isn't noticed", "agent/executorcall.go",
		"a.terminate(t, proto.CloneOf(lost))", "_ = lost",
	},
	{
		"an agent reports an operation before that's on disk", "agent/operation.go",
		"a.operating = true\n", "a.operating = true\n\tb.done()\n",
	},
	{
		"a restarted agent forgets its reservations", "agent/operation.go",
		"a.reserved = reserved\n", "_ = reserved\n",
	},
	{
		"an agent forgets its volumes", "../../internal/conversion/conversion.go",
		"r.IsDynamicallyReserved() || r.IsPersistentVolume()", "r.IsDynamicallyReserved() && !r.IsPersistentVolume()",
	},
	{
		"an operation that never reached its agent isn't noticed", "master/returningoperation.go",
		"m.endUnreportedOperation(o)", "_ = o",
	},
	{
		"reserved resources also stay unreserved", "master/books.go",
		"sumOf(subtract(all, c.From), c.To)", "sumOf(all, c.To)",
	},
	{
		"offered resources stay free", "master/offers.go",
		"agent.offerAs(o.Framework, free, o.Resources)", "agent.offerAs(o.Framework, free, o.Resources)\n\tagent.Free = sumOf(agent.Free, free)",
	},
	{
		"an ended task keeps its resources until its end is acknowledged", "master/tasks.go",
		"why); Terminal(state) {\n\t\tm.freeTask(t)", "why); Terminal(state) {",
	},
	{
		"a framework isn't told that an offer was lost with its agent", "master/agents.go",
		"m.returnOffers(m.offersOn, a.ID, true)\n\tm.tasksOn.each(a.ID, m.loseUncheckpointed)",
		"m.returnOffers(m.offersOn, a.ID, false)\n\tm.tasksOn.each(a.ID, m.loseUncheckpointed)",
	},
	{
		"an agent is registered before the registry knows it", "master/registration.go",
		"r.encoded = encode(r.info)\n\tm.inTurn(", "r.encoded = encode(r.info)\n\tm.admit(id, r)\n\tm.inTurn(",
	},
	{
		"an agent is unreachable before the registry knows it", "master/liveness.go",
		"m.changeAgent(id, mark,", "m.becomeUnreachable(id, mark.Hostname, at)\n\tm.changeAgent(id, mark,",
	},
	{
		"ends that aren't acknowledged are forgotten with their agent", "master/agents.go",
		"case f == nil:", "case f == nil, t.freed:",
	},
	{
		"a launch that never reached its agent isn't noticed", "master/returning.go",
		"m.endUnreported(f, t)", "_ = f",
	},
	{
		"a drain is done while tasks are running", "master/drain.go",
		"case len(a.Uses)+", "case a.ready:\n\t\t\tm.finishDrain(id, *a.Deactivation.Drain)\n\t\tcase len(a.Uses)+",
	},
	{
		"an index isn't updated when an object is removed", "master/table.go",
		"x.drop(key, v)", "_ = x",
	},
	{
		"a change that waits for an agent's turn is dropped", "master/commits.go",
		"t.waiting = append(t.waiting, do)", "",
	},
	{
		"anybody may subscribe with a framework's id", "master/owner.go",
		"o != nil && o.Principal != principal", "o != nil && o.Principal != principal && false",
	},
	{
		"the allocator isn't told what an ended task releases", "master/tasks.go",
		"if !r.IsEmpty() && !a.joining {", "if !r.IsEmpty() && !a.joining && false {",
	},
	{
		"operations succeed although the disk had no room for them", "agent/operation.go",
		"if e.Full {", "if e.Full && false {",
	},
	{
		"an executor gets a task before its container has the task's volumes", "agent/described.go",
		"if a.resize(e) && (!e.custom", "if a.resize(e); (!e.custom",
	},
	{
		"a task that fits into ordinary offers is marked as borrowing", "master/borrow.go",
		"return x.borrowedLeft.IsEmpty() || x.left", "return !x.borrowedLeft.IsEmpty() && x.left",
	},
	{
		"a task that isn't preemptible borrows", "master/borrow.go",
		"return value != \"true\"", "return value != \"true\" && false",
	},
	{
		"taking back also ends the borrower's ordinary tasks", "master/takeback.go",
		"\t\t\tdo(t)\n", "do(t)\n} else if t.Framework == n.framework && !t.freed {\nm.tellKill(t, nil, lender)\n",
	},
	{
		"taking back ends all borrowing tasks, not just the named ones", "master/takeback.go",
		"n == nil || !n.covers(l) || m.now.Mono < n.due", "n == nil || m.now.Mono < n.due",
	},
	{
		"tasks are taken back before their deadline", "master/notice.go",
		"max(n.deadline.Sub(m.now.Wall), 0), maxRefusal)", "max(n.deadline.Sub(m.now.Wall)/2, 0), maxRefusal)",
	},
	{
		"a borrower that ignores its notice keeps its tasks", "master/takeback.go",
		"m.tellKill(t, limit, lender)", "_ = limit",
	},
	{
		"a new leader doesn't learn which tasks borrow", "master/loan.go",
		"if !hasMark(t.Encoded, labelsField) {", "if !hasMark(t.Encoded, labelsField+1) {",
	},
	{
		"a new allocator isn't told of loans", "master/loan.go",
		"if l.told && s.Agent(l.agent) != nil {", "if !l.told && s.Agent(l.agent) != nil {",
	},
	{
		"a new allocator isn't told of requests", "master/snapshot.go",
		"if f.hasRequested {", "if f.hasRequested && false {",
	},
	{
		"the allocator gives borrowers no time", drf + "preemption/preemptor.go",
		"sim.now.Add(sim.cluster.Terms.Notice(o.Client.Role))", "sim.now",
	},
	{
		"a role lends more than its terms say", drf + "quota/lending.go",
		"min(int64(amount), one.Guarantee.Get(name))", "one.Guarantee.Get(name)",
	},
	{
		"nothing is kept for a request", drf + "request/keep.go",
		"if pr.taken.IsZero() {", "if true {",
	},
	{
		"a request keeps more than its fair share", drf + "request/queue.go",
		"n.Parent != nil && !r.pinned;", "n.Parent != nil && r.pinned;",
	},
	{
		"a request that can't fit keeps its share for good", drf + "request/backoff.go",
		"case r.State != atShare:", "case true:",
	},
}
