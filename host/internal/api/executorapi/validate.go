package executorapi

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Limits for calls. Sizes are in bytes, and parts are labels, addresses and other items of lists.
const (
	maxData        = 2 << 20  // of a status
	maxStatus      = 32 << 10 // without its data and message
	maxStatusParts = 1000
	maxReplayed    = 2000 // tasks, and updates, in a SUBSCRIBE
	maxTimestamp   = 1e11
)

func invalid(format string, args ...any) error {
	return endpoint.BadRequest("Failed to validate Executor::Call: "+format, args...)
}

// validate checks what can be checked without the agent's state. Where Mesos has the same rule, the text is Mesos's.
func validate(call *executorv1.Call) error {
	const missing = "Expecting '%s' to be present"
	switch call.GetType() {
	case executorv1.Call_SUBSCRIBE:
		if call.GetSubscribe() == nil {
			return invalid(missing, "subscribe")
		}
		return validateReplay(call)
	case executorv1.Call_UPDATE:
		if call.GetUpdate() == nil {
			return invalid(missing, "update")
		}
		return validateStatus(call, call.GetUpdate().GetStatus())
	case executorv1.Call_MESSAGE:
		if call.GetMessage() == nil {
			return invalid(missing, "message")
		}
		return checkSize("message.data", len(call.GetMessage().GetData()), linkv1.MaxPart)
	case executorv1.Call_HEARTBEAT:
		return nil
	default:
		return invalid(missing, "type")
	}
}

// validateReplay leaves out the invalid updates of a SUBSCRIBE. Executors keep those that were refused, and that must not cost them
// their tasks when the agent restarts.
func validateReplay(call *executorv1.Call) error {
	s := call.GetSubscribe()
	if n := max(len(s.GetUnacknowledgedTasks()), len(s.GetUnacknowledgedUpdates())); n > maxReplayed {
		return invalid("subscribe has %d unacknowledged tasks or updates; the limit is %d", n, maxReplayed)
	}
	s.UnacknowledgedUpdates = slices.DeleteFunc(s.GetUnacknowledgedUpdates(), func(u *executorv1.Call_Update) bool {
		return validateStatus(call, u.GetStatus()) != nil
	})
	return nil
}

func validateStatus(call *executorv1.Call, s *mesos.TaskStatus) error {
	id := call.GetExecutorId().GetValue()
	from := fmt.Sprintf("from executor %s of framework %s", id, call.GetFrameworkId().GetValue())
	switch state := s.GetState(); {
	case s.Uuid == nil:
		return invalid("Expecting 'uuid' to be present")
	case len(s.GetUuid()) != 16:
		return invalid("Not a valid UUID")
	case s.GetExecutorId() != nil && s.GetExecutorId().GetValue() != id:
		return invalid("ExecutorID in Call: %s does not match ExecutorID in TaskStatus: %s", id, s.GetExecutorId().GetValue())
	case s.GetSource() != mesos.TaskStatus_SOURCE_EXECUTOR:
		return invalid("Received Call %s with invalid source, expecting 'SOURCE_EXECUTOR'", from)
	// The master would take the last two for the end of some tasks, and offer resources that are in use.
	case mesos.TaskState_name[int32(state)] == "", state == mesos.TaskState_TASK_STAGING,
		state == mesos.TaskState_TASK_UNREACHABLE, state == mesos.TaskState_TASK_UNKNOWN:
		return invalid("Received %s %s which is not allowed", state, from)
	case mesos.TaskStatus_Reason_name[int32(s.GetReason())] == "":
		return invalid("The status has the unknown reason %s", s.GetReason())
	}
	if t := s.GetTimestamp(); math.IsNaN(t) || t <= 0 || t > maxTimestamp {
		s.Timestamp = nil // the agent fills it in
	}
	s.UnreachableTime = nil
	return checkStatusSize(s)
}

func checkStatusSize(s *mesos.TaskStatus) error {
	rest := proto.Size(s) - len(s.GetData()) - len(s.GetMessage()) // the agent shortens the message
	if err := cmp.Or(checkSize("status.data", len(s.GetData()), maxData), checkSize("status", rest, maxStatus)); err != nil {
		return err
	}
	encoded, err := proto.Marshal(s)
	if err = cmp.Or(err, protofield.Limit(maxStatusParts, encoded, s.ProtoReflect().Descriptor())); err == nil {
		_, err = wire.FromMesos(s.GetLimitation().GetResources())
	}
	if err != nil {
		return invalid("The status is invalid: %v", err)
	}
	return nil
}

func checkSize(name string, size, limit int) error {
	if size > limit {
		return invalid("%s has %d bytes; the limit is %d", name, size, limit)
	}
	return nil
}
