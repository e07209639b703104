package agent

import (
	"log/slog"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
)

// Effect is something that the caller of Step has to do. Effects are carried out in order, after the state that goes
// with them was published. Only the types below implement it.
type Effect interface{ effect() }

// SendMaster sends a message on a connection. If the connection has ended, the message is dropped; the Agent learns of
// the end from MasterGone.
type SendMaster struct {
	Conn ConnID
	// Msg never changes after Step has returned it.
	Msg *linkv1.ToMaster
}

// Reconnect closes a connection and dials again.
type Reconnect struct{ Conn ConnID }

// Append writes records to the run store: either all of them or, if the agent is killed meanwhile, none. The effects
// after it must wait until the records survive the death of this process. If it fails, the agent exits. Its containers
// keep running, and the next agent recovers them.
type Append struct{ Ops []record.Op }

// Sync changes what the agent stores durably. Synced answers it once the change is on disk, or if the disk is full.
type Sync struct {
	ID uint64
	Op Durable
}

// Durable is a change to the data that must survive a reboot. Only the types below implement it.
type Durable interface{ durable() }

// SaveAgent stores the agent's id, and the description that the agent sent to the master.
type SaveAgent struct {
	// AgentID is the id that the master assigned.
	AgentID string
	// Info is an encoded mesos.v1.AgentInfo with that id.
	Info []byte
}

// ForgetAgent deletes the agent's id, and the operations whose end isn't acknowledged. After the next start, it registers
// as a new agent, with the same reservations.
type ForgetAgent struct{}

// SaveOperations stores what offer operations have changed.
type SaveOperations struct {
	// Reserved is an encoded record.Reserved. It's nil if the reservations haven't changed.
	Reserved []byte
	// Changes are to the operations whose end isn't acknowledged. Keys are UUIDs, and values encoded record.Operations.
	Changes []record.Op
	// Volumes are those that were created and destroyed, in order. The data of a destroyed one must be deleted even after a crash,
	// and before its folder is used again. VolumesDeleted reports when that's done.
	Volumes []persistent.Change
}

// Authorize asks whether a task may run. Authorized answers it.
type Authorize struct {
	// Container identifies the request.
	Container string
	// Principal is the framework's, or empty.
	Principal string
	// Framework is an encoded mesos.v1.FrameworkInfo.
	Framework []byte
	// Task is an encoded mesos.v1.TaskInfo.
	Task []byte
	// Caller is as in the RunTask.
	Caller []byte
	// Trusts are the ways to run the task that the master allows.
	Trusts runas.Trusts
	// Group is what the task's group requests in all, or nil. It must not be changed.
	Group map[string]float64
}

// Launch starts a container. ContainerEvents report what happens to it.
type Launch struct{ Spec containerizer.Spec }

// Kill sends a signal to a container's processes. It's no error if the container has already ended.
type Kill struct {
	Container string
	Signal    syscall.Signal
}

// Stop starts a container's grace period, which Kill with SIGKILL or Destroy ends. It's no error if the container has already ended.
type Stop struct {
	Container string
	// Told says that the command is an executor that has got SHUTDOWN. Only the processes that it leaves behind get a signal.
	Told bool
}

// Destroy kills a container, whatever its state. If the container hasn't ended yet, Exited or Failed follows, and then
// Cleaned. In the end every container is destroyed, after the end of its task was recorded. From then on, the
// containerizer doesn't need to remember how the container ended.
type Destroy struct{ Container string }

// Probe makes one attempt of a check. A ContainerEvent answers it, unless the container is gone.
type Probe struct {
	Container string
	Probe     containerizer.Probe
}

// TimerKind is the purpose of a timer.
type TimerKind uint8

// The kinds of timers, and their keys.
const (
	// TimerPing fires when there was no ping from the master for too long. No key.
	TimerPing TimerKind = iota + 1
	// TimerRegister fires when it's time to repeat a refused registration. No key.
	TimerRegister
	// TimerUpdate fires when a status update wasn't acknowledged in time. Key: framework/task.
	TimerUpdate
	// TimerKill fires when a killed task didn't end in time. Key: framework/task.
	TimerKill
	// TimerCompletion fires when a task reaches its max_completion_time. Key: framework/task.
	TimerCompletion
	// TimerCleanup fires when an ended container wasn't cleaned up in time. Key: its id.
	TimerCleanup
	// TimerSandbox fires when it's time to remove a principal's oldest sandbox. Key: the principal.
	TimerSandbox
	// TimerExit fires when an agent that shuts down has waited long enough for its tasks. No key.
	TimerExit
	// TimerWork fires at once, to continue work that was too much for one step. No key.
	TimerWork
	// TimerOperation fires when the end of an operation wasn't acknowledged in time. Key: its UUID.
	TimerOperation
	// TimerCheck fires when it's time for a task's check. Key: framework/task.
	TimerCheck
	// TimerHealth fires when it's time for a task's health check. Key: framework/task.
	TimerHealth
	// TimerReport fires when a task whose checks keep changing may have another update. Key: framework/task.
	TimerReport
	// TimerExecutor fires when an executor hasn't subscribed or ended in time. Key: its container's id.
	TimerExecutor
	// TimerResize fires when it's time to repeat a Resize that has failed. Key: the container's id.
	TimerResize
	// TimerHold fires when an executor's tasks have waited too long for other executors to end. Key: its container's id.
	TimerHold
	// TimerResume fires when a framework that has subscribed several times in a row may get its updates again. Key: its id.
	TimerResume
	// TimerForget fires when the agent may forget more ended tasks of removed frameworks. Key: their principal.
	TimerForget
	// TimerRemoval fires when it's time to repeat a RemoveSandbox that has failed. Key: the directory.
	TimerRemoval
)

var timerNames = []string{
	TimerPing: "ping", TimerRegister: "register", TimerUpdate: "update", TimerKill: "kill",
	TimerCompletion: "completion", TimerCleanup: "cleanup", TimerSandbox: "sandbox", TimerExit: "exit",
	TimerWork: "work", TimerOperation: "operation", TimerCheck: "check", TimerHealth: "health", TimerReport: "report",
	TimerExecutor: "executor", TimerResize: "resize", TimerHold: "hold", TimerResume: "resume", TimerForget: "forget", TimerRemoval: "removal",
}

// String returns the kind's name.
func (k TimerKind) String() string { return timerNames[k] }

// TimerID identifies a timer. Setting a timer again replaces it.
type TimerID struct {
	Kind TimerKind
	Key  string
}

// SetTimer requests a TimerFired after some time on the monotonic clock.
type SetTimer struct {
	ID    TimerID
	After time.Duration
}

// CancelTimer cancels a SetTimer. It does no harm if the TimerFired still arrives.
type CancelTimer struct{ ID TimerID }

// RemoveSandbox deletes a sandbox, and then its parents up to the work directory, as long as they're empty.
// SandboxRemoved answers it.
type RemoveSandbox struct{ Principal, Directory string }

// Exit ends the agent's process. It's the last effect of an Agent.
type Exit struct {
	// Failed is false if the agent shut down as requested.
	Failed bool
	Reason string
}

// Log writes a constant message with attributes to the log.
type Log struct {
	Level slog.Level
	Msg   string
	Attrs []slog.Attr
}

func (SendMaster) effect()    {}
func (Reconnect) effect()     {}
func (Append) effect()        {}
func (Sync) effect()          {}
func (Authorize) effect()     {}
func (Launch) effect()        {}
func (Kill) effect()          {}
func (Stop) effect()          {}
func (Destroy) effect()       {}
func (Probe) effect()         {}
func (SetTimer) effect()      {}
func (CancelTimer) effect()   {}
func (RemoveSandbox) effect() {}
func (Exit) effect()          {}
func (Log) effect()           {}

func (SaveAgent) durable()      {}
func (ForgetAgent) durable()    {}
func (SaveOperations) durable() {}
