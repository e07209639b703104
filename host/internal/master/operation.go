package master

import (
	"log/slog"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// operation is an operation of an ACCEPT. It consists of parts that touch few objects each, such as the tasks of a
// LAUNCH. To support another operation, write its type and add it to begin.
type operation interface {
	// parts returns the number of parts. An operation without parts is treated as one part.
	parts() int
	// apply carries out a part on what is left of the offers, or tells the framework why it can't.
	apply(x *acceptance, part int)
	// refuse tells the framework that a part can't be carried out because the offers are invalid.
	refuse(x *acceptance, part int)
}

// begin returns the operation that a message describes.
func (x *acceptance) begin(op *mesos.Offer_Operation) operation {
	switch op.GetType() {
	case mesos.Offer_Operation_LAUNCH:
		return x.beginLaunch(op)
	case mesos.Offer_Operation_LAUNCH_GROUP:
		return x.beginGroup(op)
	default:
		return &convert{op: op}
	}
}

// refuseOperation fails an operation because the offers are invalid.
func (x *acceptance) refuseOperation(op *mesos.Offer_Operation) {
	x.m.failOperation(x.f, op, "", "Operation attempted with invalid offers: "+x.wrong, &x.failed)
}

// failedOperations collects the failed operations of one ACCEPT that have no id, so the framework can't be told about
// them.
type failedOperations struct {
	count  int
	first  mesos.Offer_Operation_Type
	reason string // why the first one failed
}

// logFailed logs all of them in one line, because a call may contain a million.
func (m *Master) logFailed(f *Framework, u failedOperations) {
	if u.count > 0 {
		m.complain(slog.LevelWarn, f.Principal, "operations failed", slog.String("framework", f.ID), slog.Int("operations", u.count),
			slog.String("first", u.first.String()), slog.String("reason", u.reason))
	}
}

// failOperation tells the framework that an operation failed. Operations without an id are added to
// u, to be logged.
func (m *Master) failOperation(f *Framework, op *mesos.Offer_Operation, agent, message string, u *failedOperations) {
	if op.GetId() == nil {
		if u.count++; u.count == 1 {
			u.first, u.reason = op.GetType(), message
		}
		return
	}
	status := &mesos.OperationStatus{
		OperationId: op.GetId(), State: mesos.OperationState_OPERATION_ERROR.Enum(), Message: proto.String(message),
	}
	if agent != "" {
		status.AgentId = &mesos.AgentID{Value: proto.String(agent)}
	}
	m.send(f, operationEvent(status))
}

// maxMessage limits the length of error messages in bytes, because many tasks may get the same one.
const maxMessage = 4096

// truncate shortens a message that quotes too much of a call.
func truncate(message string) string { return display.Excerpt(message, maxMessage) }
