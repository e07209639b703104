package sim

import (
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// agentCheck checks what an agent's process writes, and that it sends nothing that it hasn't stored.
type agentCheck struct {
	p *process
	// starting is set until the first round is over, leaving once the agent is shutting down for good, and
	// exits once the process is about to exit.
	starting, leaving, exits bool
	// saving is set while the agent saves operations.
	saving bool
	// unsaved has the keys of the operations that the disk had no room for.
	unsaved map[string]bool
	// ended has the frameworks that the agent was told to shut down, including before it restarted.
	ended   map[string]bool
	updates map[string][]byte // uuids by update key
	sent    map[string]bool   // by uuid
	repeats repeatCheck
	kills   killCheck
}

func (c *agentCheck) init(p *process, found record.Contents) {
	c.p, c.starting, c.ended, c.updates = p, true, map[string]bool{}, map[string][]byte{}
	c.sent, c.unsaved = map[string]bool{}, map[string]bool{}
	c.repeats.init(c)
	c.kills.init(c)
	for id, f := range found.Frameworks {
		c.ended[id] = f.Removed != 0
	}
	for _, t := range found.Tasks {
		for i, u := range t.Updates {
			c.updates[record.UpdateKey(t.Framework, t.ID, uint64(i))] = decode[mesos.TaskStatus](u.Status).GetUuid()
		}
	}
}

// before records an event that the agent is about to handle.
func (c *agentCheck) before(ev agent.Event) {
	switch ev := ev.(type) {
	case agent.MasterMessage:
		switch body := ev.Msg.GetBody().(type) {
		case *linkv1.ToAgent_ShutdownFramework:
			c.ended[body.ShutdownFramework.GetFrameworkId()] = true
		}
	case agent.Shutdown:
		c.leaving = true
	}
}

// stepped checks the effects of an event. Events from a master whose epoch is over must have none.
func (c *agentCheck) stepped(ev agent.Event, effects []agent.Effect) {
	m := c.p.m
	c.repeats.stepped(ev, effects)
	c.kills.stepped(ev, effects)
	if _, saved := ev.(agent.Synced); saved {
		c.saving = false
	}
	c.saving = c.saving || slices.ContainsFunc(effects, saves)
	var epoch uint64
	switch ev := ev.(type) {
	case agent.MasterConnected:
		epoch = ev.Epoch
	case agent.MasterMessage:
		epoch = ev.Msg.GetEpoch()
	default:
		return
	}
	if epoch >= m.epoch {
		return
	}
	for _, e := range effects {
		switch e.(type) {
		case agent.Log, agent.Reconnect, agent.CancelTimer:
		default:
			m.w.violate("%s has seen epoch %d, but obeys a message with epoch %d: %T", c.p.name, m.epoch, epoch, e)
			return
		}
	}
}

// saves reports whether an effect saves operations.
func saves(e agent.Effect) bool {
	s, ok := e.(agent.Sync)
	if ok {
		_, ok = s.Op.(agent.SaveOperations)
	}
	return ok
}

// said checks a message for the master.
func (c *agentCheck) said(msg *linkv1.ToMaster) {
	if msg.GetOperationUpdate() != nil {
		c.saidOperation(msg.GetOperationUpdate())
	}
	u := msg.GetUpdate()
	if u == nil {
		return
	}
	w := c.p.w
	c.repeats.said(u.GetUuid())
	if c.sent[string(u.GetUuid())] {
		return // its acknowledgement may follow in the same step, and then the record is already gone
	}
	c.sent[string(u.GetUuid())] = true
	s := decode[mesos.TaskStatus](u.GetStatus())
	if c.leaving || c.ended[u.GetFrameworkId()] {
		return // sent only once, for the master's accounting, and then forgotten
	}
	if s.GetReason() == mesos.TaskStatus_REASON_CONTAINER_PREEMPTED {
		w.violate("%s preempts task %s, which has no revocable resources", c.p.name, s.GetTaskId().GetValue())
	}
	if _, there := c.p.m.disk.live[record.TaskKey(u.GetFrameworkId(), s.GetTaskId().GetValue())]; !there {
		if s.GetReason() != mesos.TaskStatus_REASON_EXECUTOR_TERMINATED {
			w.violate("%s sends an update of task %s, which it has not stored", c.p.name, s.GetTaskId().GetValue())
		}
		return
	}
	for n := uint64(0); ; n++ {
		uuid, there := c.updates[record.UpdateKey(u.GetFrameworkId(), s.GetTaskId().GetValue(), n)]
		if !there {
			w.violate("%s sends update %s of task %s, which it has not stored", c.p.name, s.GetState(),
				s.GetTaskId().GetValue())
			return
		}
		if string(uuid) == string(u.GetUuid()) {
			return
		}
	}
}

// wrote checks and records what the agent has written to its run store.
func (c *agentCheck) wrote(ops []record.Op) {
	for _, op := range ops {
		kind, rest, _ := strings.Cut(op.Key, "/")
		ids := strings.Split(rest, "/")
		switch {
		case op.Key == record.EpochKey():
			contents, _ := record.Read(map[string][]byte{op.Key: op.Value})
			c.p.m.epoch = max(c.p.m.epoch, contents.Epoch)
		case kind == "task" && op.Value != nil:
			if t := c.p.w.ledger.task(ids[0], ids[1]); t != nil {
				t.on = c.p.m
			}
		case kind == "update" && op.Value != nil:
			c.wroteUpdate(op, ids)
		case kind == "acknowledged" && op.Value != nil:
			c.wroteAcknowledged(ids)
		case kind == "update":
			c.erased(op, ids)
		}
	}
}

func (c *agentCheck) wroteUpdate(op record.Op, ids []string) {
	contents, errs := record.Read(map[string][]byte{
		record.TaskKey(ids[0], ids[1]): record.Task{}.Encode(), record.UpdateKey(ids[0], ids[1], 0): op.Value,
	})
	if len(errs) > 0 || len(contents.Tasks) != 1 || len(contents.Tasks[0].Updates) != 1 {
		c.p.w.violate("%s writes an unreadable update: %v", c.p.name, errs)
		return
	}
	uuid := decode[mesos.TaskStatus](contents.Tasks[0].Updates[0].Status).GetUuid()
	c.wasAcknowledged(ids[0], ids[1], c.updates[op.Key]) // the one that it replaces, if any
	c.updates[op.Key] = uuid
	// TASK_STARTING, TASK_RUNNING, two about checks, TASK_KILLING, and the end.
	if op.Key == record.UpdateKey(ids[0], ids[1], 6) {
		c.p.w.violate("%s piles up updates of task %s", c.p.name, ids[1])
	}
	if t := c.p.w.ledger.task(ids[0], ids[1]); t != nil && !slices.Contains(t.updates, [16]byte(uuid)) { // it may only have been shortened
		t.updates = append(t.updates, [16]byte(uuid))
	}
}

// wroteAcknowledged checks that updates are only stored as acknowledged if they were.
func (c *agentCheck) wroteAcknowledged(ids []string) {
	live, part := c.p.m.disk.live, map[string][]byte{}
	for _, key := range []string{record.TaskKey(ids[0], ids[1]), record.AckKey(ids[0], ids[1])} {
		part[key] = live[key]
	}
	for n := uint64(0); live[record.UpdateKey(ids[0], ids[1], n)] != nil; n++ {
		key := record.UpdateKey(ids[0], ids[1], n)
		part[key] = live[key]
	}
	contents, _ := record.Read(part)
	for _, t := range contents.Tasks {
		for _, u := range t.Updates[:t.Acknowledged] {
			c.wasAcknowledged(t.Framework, t.ID, decode[mesos.TaskStatus](u.Status).GetUuid())
		}
	}
}

// erased checks that an update is only deleted if it was acknowledged, or if nobody will acknowledge it.
func (c *agentCheck) erased(op record.Op, ids []string) {
	uuid := c.updates[op.Key]
	delete(c.updates, op.Key)
	t := c.p.w.ledger.task(ids[0], ids[1])
	switch {
	case t == nil, c.leaving, c.exits, c.ended[ids[0]], t.rebooted, c.starting && !t.f.checkpoint:
	default:
		c.wasAcknowledged(ids[0], ids[1], uuid)
	}
}

func (c *agentCheck) wasAcknowledged(framework, id string, uuid []byte) {
	t := c.p.w.ledger.task(framework, id)
	if t != nil && len(uuid) == 16 && !t.passed[[16]byte(uuid)] {
		c.p.w.violate("%s acknowledges or deletes an update of task %s, but no master has acknowledged it", c.p.name, id)
	}
}

// after checks the agent's state after a round.
func (c *agentCheck) after() {
	c.starting = false
	c.repeats.after()
	m := c.p.m
	if s := c.p.a.State(); !m.total.Flatten().Contains(plain(s.Used)) {
		m.w.violate("%s: tasks use %s, but the machine has %s", c.p.name, s.Used, m.total)
	}
}
