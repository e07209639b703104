package record

import (
	"time"

	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
)

// Framework is a framework with tasks on the agent.
type Framework struct {
	// Info is an encoded mesos.v1.FrameworkInfo.
	Info []byte
	// Removed is 1 once the master has removed the framework. A later master may not know that.
	Removed uint64
}

// Encode returns the value. It ends with Info, so callers can use Last.
func (f Framework) Encode() []byte { return newWriter().number(2, f.Removed).bytes(1, f.Info) }

func (f *Framework) fields() map[protofield.Number]any {
	return map[protofield.Number]any{1: &f.Info, 2: &f.Removed}
}

// Executor is an executor on the agent. It's recorded before its container is launched. That of a command task has only a
// Container.
type Executor struct {
	// Container is the id of its container. It's empty if none has been launched.
	Container string
	// Info is an encoded mesos.v1.ExecutorInfo.
	Info []byte
	// Agent is the agent's id, User the OS user that the executor runs as, and Role that of its resources.
	Agent, User, Role string
	// TokenKey signs its token.
	TokenKey []byte
	// GPUs is how many its container got, in thousandths.
	GPUs uint64
	// Stop and Stage are the agent's numbers for why it ends the executor, and how far the end has come.
	Stop, Stage uint64
	// Status is the wait status plus one, or 0 if there is none.
	Status uint64
	// Used is 1 once it has reported on a task.
	Used uint64
	// Evicted is why the agent shuts it down, if nobody has asked for that.
	Evicted string
	// Proof shows that a master launched the executor. The agent sends it back when it registers.
	Proof []byte
	// Trust is the containerizer.Trust of its container.
	Trust uint64
}

// Encode returns the value.
func (e Executor) Encode() []byte {
	return newWriter().text(1, e.Container).bytes(2, e.Info).text(3, e.Agent).text(4, e.User).text(5, e.Role).bytes(6, e.TokenKey).
		number(7, e.GPUs).number(8, e.Stop).number(9, e.Stage).number(10, e.Status).number(11, e.Used).text(12, e.Evicted).bytes(13, e.Proof).
		number(14, e.Trust)
}

func (e *Executor) fields() map[protofield.Number]any {
	return map[protofield.Number]any{
		1: &e.Container, 2: &e.Info, 3: &e.Agent, 4: &e.User, 5: &e.Role, 6: &e.TokenKey, 7: &e.GPUs, 8: &e.Stop, 9: &e.Stage, 10: &e.Status,
		11: &e.Used, 12: &e.Evicted, 13: &e.Proof, 14: &e.Trust,
	}
}

// Task is a task that the agent has accepted. It's recorded together with its executor.
type Task struct {
	// Executor names the task's executor, as in its ExecutorKey.
	Executor string
	// Info is an encoded mesos.v1.TaskInfo.
	Info []byte
	// Proof is what the agent returns to the master with the task.
	Proof []byte
	// Group is the same for tasks that were launched together. Container is the id of the task's nested container, once the
	// default executor has launched it. Command tasks have neither.
	Group, Container string
	// User is the OS user that it runs as. Earlier releases didn't record it.
	User string
	// Trust is the containerizer.Trust of its container.
	Trust uint64
}

// Encode returns the value. Info is last.
func (t Task) Encode() []byte {
	return newWriter().text(4, t.Executor).bytes(5, t.Proof).text(6, t.Group).text(7, t.Container).text(8, t.User).number(9, t.Trust).bytes(3, t.Info)
}

func (t *Task) fields() map[protofield.Number]any {
	return map[protofield.Number]any{3: &t.Info, 4: &t.Executor, 5: &t.Proof, 6: &t.Group, 7: &t.Container, 8: &t.User, 9: &t.Trust}
}

// Update is a status update. It's recorded before it's sent.
type Update struct {
	// Status is an encoded mesos.v1.TaskStatus, with a uuid.
	Status []byte
}

// Encode returns the value. Status is last.
func (u Update) Encode() []byte { return newWriter().bytes(1, u.Status) }

func (u *Update) fields() map[protofield.Number]any { return map[protofield.Number]any{1: &u.Status} }

// Acknowledged is how many of a task's updates are acknowledged. They're always the oldest.
type Acknowledged struct {
	Count uint64
	// Dropped is how many still older ones have been deleted.
	Dropped uint64
}

// Encode returns the value.
func (a Acknowledged) Encode() []byte { return newWriter().number(1, a.Count).number(2, a.Dropped) }

func (a *Acknowledged) fields() map[protofield.Number]any {
	return map[protofield.Number]any{1: &a.Count, 2: &a.Dropped}
}

// Kill records that a task is being killed.
type Kill struct {
	// Cause is the agent's number for the reason.
	Cause uint64
	// Asked is when the task was killed, and Deadline is when it gets SIGKILL, both on the wall clock.
	Asked, Deadline time.Time
	// By is who killed the task. It's empty for the task's framework.
	By string
	// Policy is the encoded mesos.v1.KillPolicy for a custom executor, or empty.
	Policy []byte
}

// Encode returns the value.
func (k Kill) Encode() []byte {
	return newWriter().number(1, k.Cause).time(2, k.Asked).time(3, k.Deadline).text(4, k.By).bytes(5, k.Policy)
}

func (k *Kill) fields() map[protofield.Number]any {
	return map[protofield.Number]any{1: &k.Cause, 2: &k.Asked, 3: &k.Deadline, 4: &k.By, 5: &k.Policy}
}

// Container is a container. It's recorded before it's launched, and kept until its sandbox is removed.
type Container struct {
	Framework, Executor, ID string
	// Directory is the sandbox's absolute path.
	Directory string
	// Ended is when it ended. It's zero as long as its executor is recorded.
	Ended time.Time
	// Principal is that of its framework. Earlier releases didn't record it.
	Principal string
	// Task is the id of the task in a nested container.
	Task string
	// The rest is what policies see of an executor. Without FrameworkInfo, nobody can read its sandbox once the agent has forgotten the
	// executor. Labels is an encoded mesos.v1.Labels.
	Name, User            string
	Labels, FrameworkInfo []byte
}

// Encode returns the value.
func (c Container) Encode() []byte {
	return newWriter().text(1, c.Framework).text(2, c.Executor).text(3, c.ID).text(4, c.Directory).time(5, c.Ended).text(6, c.Principal).
		text(7, c.Task).text(8, c.Name).text(9, c.User).bytes(10, c.Labels).bytes(11, c.FrameworkInfo)
}

func (c *Container) fields() map[protofield.Number]any {
	return map[protofield.Number]any{
		1: &c.Framework, 2: &c.Executor, 3: &c.ID, 4: &c.Directory, 5: &c.Ended, 6: &c.Principal,
		7: &c.Task, 8: &c.Name, 9: &c.User, 10: &c.Labels, 11: &c.FrameworkInfo,
	}
}

// Epoch is the latest term of leadership that the agent has seen.
type Epoch struct{ Number uint64 }

// Encode returns the value.
func (e Epoch) Encode() []byte { return newWriter().number(1, e.Number) }

func (e *Epoch) fields() map[protofield.Number]any { return map[protofield.Number]any{1: &e.Number} }

// Boot is the machine's boot id when the agent last started. It's written after the records that a reboot has made
// obsolete are deleted.
type Boot struct{ ID string }

// Encode returns the value.
func (b Boot) Encode() []byte { return newWriter().text(1, b.ID) }

func (b *Boot) fields() map[protofield.Number]any { return map[protofield.Number]any{1: &b.ID} }
