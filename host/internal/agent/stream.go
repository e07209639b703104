package agent

import (
	"bytes"
	"log/slog"
	"maps"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// The shortest and the longest wait before an unacknowledged update is sent again.
const (
	minResend = 10 * time.Second
	maxResend = 10 * time.Minute
)

// stream contains a task's status updates. They are recorded when they're made, and sent one at a time: the next one
// waits until the one before is acknowledged.
type stream struct {
	statuses  [][]byte // of the updates so far, encoded without data, oldest first; reportChecks drops its earlier ones
	uuids     [][]byte // of statuses
	waiting   []update // those that aren't acknowledged, oldest first
	dropped   uint64   // how many came before statuses; see trimUpdates
	charged   int      // see chargeUpdates
	backoff   time.Duration
	paced     bool            // countRepeat has counted the next repeat, which is waiting for its batch
	sentState mesos.TaskState // of the last update that was sent
	sentUUID  []byte
}

// update is a status update that isn't acknowledged.
type update struct {
	state  mesos.TaskState
	uuid   []byte
	status []byte // encoded
	sent   bool   // at least once since the agent started
}

func (u *update) parts() int {
	parts, _ := protofield.Check(u.status, (*mesos.TaskStatus)(nil).ProtoReflect().Descriptor()) // the agent has encoded it
	return parts
}

// brief returns the status with a short message, and without the other fields that can be large.
func (u *update) brief() []byte {
	var s mesos.TaskStatus
	_ = proto.Unmarshal(u.status, &s) // the agent has encoded it
	s.Labels, s.ContainerStatus, s.Limitation, s.Data = nil, nil, nil, nil
	if len(s.GetMessage()) > shortMessage {
		s.Message = proto.String(display.Excerpt(s.GetMessage(), shortMessage))
	}
	return encode(&s)
}

// add adds the next update. Readers may hold the old statuses, so they're copied.
func (s *stream) add(u update, status *mesos.TaskStatus) {
	s.waiting = append(s.waiting, u)
	s.uuids = append(s.uuids[:len(s.statuses)], u.uuid)
	s.statuses = append(s.statuses[:len(s.statuses):len(s.statuses)], withoutData(status, u.status))
}

// withoutData returns the encoding of a status without its data, which readers never see. It modifies the status.
func withoutData(status *mesos.TaskStatus, encoded []byte) []byte {
	if status.Data == nil {
		return encoded
	}
	status.Data = nil
	return encode(status)
}

// updateKey returns the key of the record of one of a task's statuses.
func (t *task) updateKey(i int) string {
	return record.UpdateKey(t.framework().id, t.id, t.stream.dropped+uint64(i)) //nolint:gosec // an index
}

// acknowledged returns how many updates are acknowledged.
func (s *stream) acknowledged() int { return len(s.statuses) - len(s.waiting) }

// first returns the oldest update that isn't acknowledged, or nil.
func (s *stream) first() *update {
	if len(s.waiting) == 0 {
		return nil
	}
	return &s.waiting[0]
}

// update turns a status into the task's next status update, and sends it if no other is waiting to be acknowledged.
func (a *Agent) update(t *task, status *mesos.TaskStatus) {
	if t.kill != nil && t.kill.cause == causeUnhealthy {
		status.Healthy = proto.Bool(false)
	}
	a.explainDrain(t, status)
	t.labelImageCheck(status)
	t.labelUncovered(status)
	t.labelImageDigest(status)
	if len(status.GetMessage()) > shortMessage && !t.ofCustomExecutor() && a.quota.room(t.framework().principal) < 0 {
		status.Message = proto.String(display.Excerpt(status.GetMessage(), shortMessage))
	}
	uuid := a.randomUUID()
	copy(uuid[:], status.GetUuid()) // a custom executor chooses its own
	u := a.newUpdate(t.id, t.executor.id, uuid, status)
	value := record.Update{Status: u.status}.Encode()
	a.write(t.updateKey(len(t.stream.statuses)), value)
	u.status = record.Last(value, len(u.status))
	t.stream.add(u, status)
	a.counts.validUpdates++
	a.setState(t, u.state)
	a.chargeUpdates(t)
	if len(t.stream.waiting) == 1 {
		a.sendNew(t)
	}
}

// maxStatusMessage limits the length of a status's message, in bytes. The message may quote fields of the task, which
// can have any length.
const maxStatusMessage = 16 << 10

// shortMessage is that limit once a principal has used up its memory. Its tasks were admitted before their messages were known.
const shortMessage = 512

// newUpdate fills in the fields that every status has, such as ids and the timestamp.
func (a *Agent) newUpdate(task, executor string, uuid [16]byte, status *mesos.TaskStatus) update {
	status.TaskId = &mesos.TaskID{Value: proto.String(task)}
	status.ExecutorId = &mesos.ExecutorID{Value: proto.String(executor)}
	if text := status.GetMessage(); len(text) > maxStatusMessage {
		status.Message = proto.String(display.Excerpt(text, maxStatusMessage))
	} else if !utf8.ValidString(text) { // such as the name of a file; masters refuse it
		status.Message = proto.String(strings.ToValidUTF8(text, "\uFFFD"))
	}
	status.Uuid = uuid[:]
	if status.Timestamp == nil {
		status.Timestamp = proto.Float64(float64(a.now.Wall.UnixMicro()) / 1e6)
	}
	if a.agentID != "" {
		status.AgentId = &mesos.AgentID{Value: proto.String(a.agentID)}
	}
	return update{state: status.GetState(), uuid: uuid[:], status: encode(status)}
}

// ordinaryParts is how many labels and other parts an update can have and still be sent at once.
const ordinaryParts = 100

// sendNew sends the oldest unacknowledged update for the first time. One with many parts is paced like a repeat, because a tenant can
// release thousands at once. If its framework was removed, it can't wait, so sendStatus shortens it.
func (a *Agent) sendNew(t *task) {
	if u := t.stream.first(); u != nil && !t.framework().terminating && u.parts() > ordinaryParts {
		a.repeatSoon(t)
		return
	}
	a.sendFirst(t)
}

// sendFirst sends the oldest unacknowledged update, and starts over with the shortest wait.
func (a *Agent) sendFirst(t *task) {
	t.stream.backoff = minResend
	a.sendUpdate(t)
}

// resumeEvery is the shortest time between two rounds of resumeUpdates for a framework. A framework can subscribe hundreds of times per
// second, and have thousands of tasks.
const resumeEvery = time.Second

// resumeUpdates sends the oldest unacknowledged update of each of a framework's tasks, because the scheduler has just
// reconnected.
func (a *Agent) resumeUpdates(f *framework) {
	if f.terminating {
		return
	}
	if wait := f.nextResume - a.now.Mono; wait > 0 {
		a.setTimer(f.resumeTimer(), wait)
		return
	}
	f.nextResume = a.now.Mono + resumeEvery
	a.cancelTimer(f.resumeTimer())
	loop.Each(a.budget, f.sortedTasks(), a.repeatSoon)
}

// A principal's updates are repeated in batches, at about 500 KB per second. The master takes seconds to handle thousands of large ones, and
// other principals' updates would wait behind them. Only the first repeatMostBytes of an update count: the rest is data, which is cheap to handle.
const (
	repeatPortion   = 250 * time.Millisecond
	repeatPerByte   = 2 * time.Microsecond
	repeatMostBytes = 32 << 10
	repeatOverhead  = 100 // in bytes
	repeatPerPart   = 16  // in bytes
)

// repeatSoon is like sendFirst, but waits until the principal's earlier repeats have been sent. It never delays a repeat that is due anyway.
func (a *Agent) repeatSoon(t *task) {
	if t.stream.first() == nil {
		return
	}
	wait := a.repeatWait(t.framework())
	switch due, set := a.timers[t.timer(TimerUpdate)]; {
	case wait == 0:
		a.sendFirst(t)
	case set && due <= a.now.Mono+wait:
		return
	default:
		t.stream.backoff, t.stream.paced = minResend/2, true // resend doubles it
		a.setTimer(t.timer(TimerUpdate), wait)
	}
	a.countRepeat(t)
}

// repeatWait returns how long the next repeat of a framework's principal has to wait.
func (a *Agent) repeatWait(f *framework) time.Duration {
	return max(a.repeating[f.principal]-a.now.Mono, 0).Truncate(repeatPortion)
}

// countRepeat charges the principal for repeating a task's oldest update, which delays the principal's later repeats.
func (a *Agent) countRepeat(t *task) {
	u := t.stream.first()
	principal, size := t.framework().principal, repeatOverhead+min(len(u.status), repeatMostBytes)+repeatPerPart*u.parts()
	if _, known := a.repeating[principal]; !known {
		maps.DeleteFunc(a.repeating, func(_ string, until time.Duration) bool { return until < a.now.Mono })
	}
	a.repeating[principal] = max(a.repeating[principal], a.now.Mono) + repeatPerByte*time.Duration(size)
}

func (f *framework) resumeTimer() TimerID { return TimerID{Kind: TimerResume, Key: f.id} }

// resend repeats an update that wasn't acknowledged in time.
func (a *Agent) resend(t *task) {
	if t.stream.first() != nil && !t.stream.paced {
		wait := a.repeatWait(t.framework())
		if a.countRepeat(t); wait > 0 {
			t.stream.paced = true
			a.setTimer(t.timer(TimerUpdate), wait)
			return
		}
	}
	t.stream.backoff = min(t.stream.backoff*2, maxResend)
	a.sendUpdate(t)
}

func (a *Agent) sendUpdate(t *task) {
	u := t.stream.first()
	if u == nil || t.withheld || !a.reportsOn(t.framework()) {
		return
	}
	a.sendStatus(t.framework().id, t.framework().principal, t.executor.id, 0, *u, t.state)
	u.sent = true
	t.stream.sentState, t.stream.sentUUID, t.stream.paced = u.state, u.uuid, false
	a.touch(t.executor)
	if t.framework().terminating {
		return // nobody will acknowledge it
	}
	a.setTimer(t.timer(TimerUpdate), t.stream.backoff)
}

// sendStatus sends an update to the master. launch is the number of the task's launch, or 0. It matters only once the agent has forgotten the
// framework's launches. Even then, the update must not count for a later task with the same ID: the master would stop counting that task.
func (a *Agent) sendStatus(framework, principal, executor string, launch uint64, u update, latest mesos.TaskState) {
	f := a.frameworks[framework]
	removed := f != nil && f.terminating
	if removed {
		u.status = u.brief() // one TEARDOWN can release thousands, and only the master reads them
	}
	a.send(&linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: &linkv1.StatusUpdate{
		FrameworkId:      framework,
		ExecutorId:       executor,
		Status:           u.status,
		Uuid:             u.uuid,
		LatestState:      int32(latest),
		NextLaunch:       max(a.link.launches[framework], launch) + 1,
		Principal:        []byte(principal),
		Repeat:           u.sent,
		FrameworkRemoved: removed,
	}}})
}

// acknowledge removes the oldest update from the stream. Acknowledgements of other updates are repeats, and are
// ignored.
func (a *Agent) acknowledge(m *linkv1.Acknowledge) {
	t := a.task(m.GetFrameworkId(), m.GetTaskId())
	if t == nil {
		return
	}
	u := t.stream.first()
	if u == nil || !bytes.Equal(u.uuid, m.GetUuid()) {
		a.log(slog.LevelDebug, "ignoring an acknowledgement that matches no pending update",
			slog.String("framework", m.GetFrameworkId()), slog.String("task", m.GetTaskId()))
		return
	}
	last, done := terminal(u.state), *u
	if last && t.withheld { // sent before a restart; the agent has since reported the task as alive, so it must send it again
		return
	}
	*u = update{} // the array may stay for long
	a.cancelTimer(t.timer(TimerUpdate))
	t.stream.waiting = t.stream.waiting[1:]
	a.touch(t.executor)
	a.trimUpdates(t, done)
	if last {
		a.forget(t)
		return
	}
	a.writeAcknowledged(t)
	a.sendNew(t)
	a.reportChecks(t)
}

func (a *Agent) writeAcknowledged(t *task) {
	a.write(record.AckKey(t.framework().id, t.id), record.Acknowledged{Count: uint64(t.stream.acknowledged()), Dropped: t.stream.dropped}.Encode())
}
