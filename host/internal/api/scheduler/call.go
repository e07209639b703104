package scheduler

import (
	"context"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// callType describes a type of call. Every call changes something, so all of them go to the state machine.
type callType struct {
	// needs is the field that must be present, besides `type` and `framework_id`.
	needs endpoint.Name
	// limit is the maximum size of that field in bytes, if the master sends it on to an agent or the allocator.
	limit int
	// check validates the call further. The state machine checks whether the call makes sense.
	check func(*scheduler.Call) error
	// object says what the call is about, for the audit log. If it is nil or returns "", the call isn't recorded: it only
	// acknowledges or asks something.
	object func(*scheduler.Call) string
	// offers is set if the call always changes what the allocator knows about the framework.
	offers bool
	// authorize adds to the event which parts of its call are denied. Without it, frameworks may always make the call: it is
	// about what they already have.
	authorize func(*Endpoint, context.Context, caller, *master.Call) (revision string, err error)
}

// caller is a framework that makes a call. It must not refer to a master.State or to the framework's description: thousands of calls
// can be waiting, and each would keep a different old version in memory.
type caller struct {
	who auth.Principal
	// framework is the framework's ID, and principal is its owner.
	framework, principal string
}

// maxSubscription is the maximum size of a framework's description with its suppressed roles and constraints, in bytes.
const maxSubscription = 512 << 10

// callTypes are the calls that this release implements. SUBSCRIBE has a handler of its own.
// A map would be built at the start, so even a program without a master would contain all that it refers to.
var callTypes = [...]callType{
	scheduler.Call_SUBSCRIBE: {needs: "subscribe", limit: maxSubscription, check: checkSubscribe},
	scheduler.Call_TEARDOWN:  {object: framework},
	scheduler.Call_ACCEPT: {
		needs: "accept", check: checkAccept, object: launched, authorize: (*Endpoint).mayAccept,
	},
	scheduler.Call_DECLINE:                {needs: "decline"},
	scheduler.Call_ACCEPT_INVERSE_OFFERS:  {needs: "accept_inverse_offers"},
	scheduler.Call_DECLINE_INVERSE_OFFERS: {needs: "decline_inverse_offers"},
	scheduler.Call_REVIVE:                 {object: framework, offers: true},
	scheduler.Call_SUPPRESS:               {object: framework, offers: true},
	scheduler.Call_KILL: {needs: "kill", limit: linkv1.MaxOrder, object: func(c *scheduler.Call) string {
		return framework(c) + " task " + auth.ID(c.GetKill().GetTaskId().GetValue())
	}},
	scheduler.Call_SHUTDOWN: {needs: "shutdown", limit: linkv1.MaxOrder, object: func(c *scheduler.Call) string {
		return framework(c) + " executor " + auth.ID(c.GetShutdown().GetExecutorId().GetValue())
	}},
	scheduler.Call_ACKNOWLEDGE: {needs: "acknowledge", limit: linkv1.MaxOrder, check: func(c *scheduler.Call) error {
		return checkUUID(c, c.GetAcknowledge().GetUuid())
	}},
	scheduler.Call_ACKNOWLEDGE_OPERATION_STATUS: {needs: "acknowledge_operation_status", check: checkOperationAcknowledgement},
	scheduler.Call_RECONCILE:                    {needs: "reconcile"},
	scheduler.Call_RECONCILE_OPERATIONS:         {needs: "reconcile_operations"},
	scheduler.Call_MESSAGE:                      {needs: "message", limit: linkv1.MaxPart},
	scheduler.Call_REQUEST:                      {needs: "request", limit: linkv1.MaxOrder, check: checkRequests, offers: true},
	scheduler.Call_UPDATE_FRAMEWORK: {
		needs: "update_framework", limit: maxSubscription, check: checkUpdate, object: framework, authorize: (*Endpoint).mayUpdate, offers: true,
	},
}

// typeOf returns the zero callType for a call that this release doesn't implement.
func typeOf(call *scheduler.Call) callType {
	if t := int(call.GetType()); t >= 0 && t < len(callTypes) {
		return callTypes[t]
	}
	return callType{}
}

// validate checks that a call has the parts that its type needs. Errors use Mesos's wording.
func validate(call *scheduler.Call) error {
	if err := endpoint.Require(call, "type"); err != nil {
		return err
	}
	kind := typeOf(call)
	if call.GetType() != scheduler.Call_SUBSCRIBE {
		if err := endpoint.Require(call, "framework_id"); err != nil {
			return err
		}
	}
	if err := endpoint.Require(call, kind.needs); err != nil {
		return err
	}
	if kind.check != nil {
		if err := kind.check(call); err != nil {
			return err
		}
	}
	if kind.limit == 0 {
		return nil
	}
	m := call.ProtoReflect()
	return checkSize(call, string(kind.needs), m.Get(m.Descriptor().Fields().ByName(kind.needs)).Message().Interface(), kind.limit)
}

func checkSubscribe(call *scheduler.Call) error {
	info := call.GetSubscribe().GetFrameworkInfo()
	if call.GetFrameworkId().GetValue() != info.GetId().GetValue() {
		return endpoint.Invalid(call, "'framework_id' differs from 'subscribe.framework_info.id'")
	}
	return checkFramework(call, "subscribe.framework_info", info)
}

func checkUpdate(call *scheduler.Call) error {
	info := call.GetUpdateFramework().GetFrameworkInfo()
	if call.GetFrameworkId().GetValue() != info.GetId().GetValue() {
		return endpoint.Invalid(call, "'framework_id' differs from 'update_framework.framework_info.id'")
	}
	return checkFramework(call, "update_framework.framework_info", info)
}

func checkOperationAcknowledgement(call *scheduler.Call) error {
	ack := call.GetAcknowledgeOperationStatus()
	if ack.GetAgentId() == nil {
		return endpoint.Invalid(call, "Expecting 'acknowledge_operation_status.agent_id' to be present")
	}
	return checkUUID(call, ack.GetUuid())
}

// uuidBytes is the length of a UUID in a message.
const uuidBytes = 16

func checkUUID(call *scheduler.Call, uuid []byte) error {
	if len(uuid) != uuidBytes {
		return endpoint.Invalid(call, "Not a valid UUID")
	}
	return nil
}

func framework(call *scheduler.Call) string {
	return "framework " + auth.ID(call.GetFrameworkId().GetValue())
}

// launched lists the tasks of an ACCEPT, and the types of its other operations.
func launched(call *scheduler.Call) string {
	if len(call.GetAccept().GetOperations()) == 0 {
		return ""
	}
	var ids, others []string
	for _, op := range call.GetAccept().GetOperations() {
		if op.GetLaunch() == nil && op.GetLaunchGroup() == nil {
			others = append(others, op.GetType().String())
		}
		for _, t := range op.GetLaunch().GetTaskInfos() {
			ids = append(ids, auth.ID(t.GetTaskId().GetValue()))
		}
		for _, t := range op.GetLaunchGroup().GetTaskGroup().GetTasks() {
			ids = append(ids, auth.ID(t.GetTaskId().GetValue()))
		}
	}
	if len(others) > 0 {
		return framework(call) + " tasks " + display.List(ids) + " operations " + display.List(others)
	}
	return framework(call) + " tasks " + display.List(ids)
}
