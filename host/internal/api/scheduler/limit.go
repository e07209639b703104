package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Whatever many tasks share is read or copied for each of them, so it has much lower limits than a task. Parts are labels,
// variables, URIs and other items of lists.
const (
	maxTaskParts   = 10_000
	maxGroupParts  = 4 * maxTaskParts
	maxSharedParts = 1200
	maxControls    = 64 << 10 // each takes six bytes in JSON, for every client that is reading
	maxName        = 1024     // it's in the name of each of the framework's metrics
	maxUser        = 512      // the authorizer gets it with each role and each task
)

// checkFramework limits the size of a framework's description.
func checkFramework(call *scheduler.Call, name string, info *mesos.FrameworkInfo) error {
	if n := len(info.GetName()); n > maxName {
		return endpoint.Invalid(call, "%s.name has %d bytes; the limit is %d", name, n, maxName)
	}
	if n := len(info.GetUser()); n > maxUser {
		return endpoint.Invalid(call, "%s.user has %d bytes; the limit is %d", name, n, maxUser)
	}
	return checkShared(call, name, info)
}

// maxRequests limits the entries in a REQUEST call. Each becomes an update for the allocator, which has to start over if too many updates
// are queued.
const maxRequests = 1000

func checkRequests(call *scheduler.Call) error {
	if n := len(call.GetRequest().GetRequests()); n > maxRequests {
		return endpoint.Invalid(call, "request has %d requests; the limit is %d", n, maxRequests)
	}
	return nil
}

// maxTasks limits the tasks in an ACCEPT, because authorizing each one takes time. They all go to one agent, where a principal can't have
// more anyway.
const maxTasks = 10_000

// maxOperations limits the operations in an ACCEPT, because the master works on each one, even if it's empty. It lets each task have its own.
const maxOperations = maxTasks

func checkAccept(call *scheduler.Call) error {
	if n := len(call.GetAccept().GetOperations()); n > maxOperations {
		return endpoint.Invalid(call, "accept has %d operations; the limit is %d, so use several calls", n, maxOperations)
	}
	n := 0
	for _, op := range call.GetAccept().GetOperations() {
		n += len(op.GetLaunch().GetTaskInfos()) + len(op.GetLaunchGroup().GetTaskGroup().GetTasks())
	}
	if n > maxTasks {
		return endpoint.Invalid(call, "accept has %d tasks; the limit is %d, so use several calls", n, maxTasks)
	}
	return checkTasks(call)
}

// checkTasks limits the size of tasks. It also replaces Docker's parameters by ordinary fields, so that policies decide about them.
func checkTasks(call *scheduler.Call) error {
	if n := dockerParts(call); n > maxDockerParts {
		return endpoint.Invalid(call, "the call's Docker containers have %d parameters and volumes; the limit is %d, so use several calls",
			n, maxDockerParts)
	}
	copies := 0
	for _, op := range call.GetAccept().GetOperations() {
		e, name := op.GetLaunchGroup().GetExecutor(), "launch_group.executor"
		if err := checkShared(call, name, e); err != nil {
			return err
		}
		translateExecutor(e)
		if err := checkShared(call, name, e); err != nil { // it may have grown
			return err
		}
		if copies += proto.Size(e) * len(op.GetLaunchGroup().GetTaskGroup().GetTasks()); copies > linkv1.MaxPart {
			return endpoint.Invalid(call, "each task of a group gets a copy of %s, and together they have more than %d bytes; use several calls",
				name, linkv1.MaxPart)
		}
		for _, t := range slices.Concat(op.GetLaunch().GetTaskInfos(), op.GetLaunchGroup().GetTaskGroup().GetTasks()) {
			name := fmt.Sprintf("task '%.64s'", t.GetTaskId().GetValue())
			if err := cmp.Or(checkSize(call, name, t, linkv1.MaxPart), checkParts(call, name, t, maxTaskParts)); err != nil {
				return err
			}
			docker.Translate(t)
			translateExecutor(t.GetExecutor())
			if err := checkSize(call, name, t, linkv1.MaxPart); err != nil { // it may have grown
				return err
			}
		}
		if group := op.GetLaunchGroup().GetTaskGroup(); group != nil { // it's sent to the agent in one message
			const name = "launch_group.task_group"
			if err := cmp.Or(checkSize(call, name, group, linkv1.MaxPart), checkParts(call, name, group, maxGroupParts)); err != nil {
				return err
			}
		}
	}
	return nil
}

// maxDockerParts limits what is translated for one call. Each part can become several messages, which the estimate of the call's memory
// doesn't include.
const maxDockerParts = 50_000

// dockerParts counts the parameters and volumes of a call's Docker containers.
func dockerParts(call *scheduler.Call) (n int) {
	count := func(c *mesos.ContainerInfo) {
		if c.GetDocker() != nil {
			n += len(c.GetDocker().GetParameters()) + len(c.GetVolumes())
		}
	}
	for _, op := range call.GetAccept().GetOperations() {
		count(op.GetLaunchGroup().GetExecutor().GetContainer())
		for _, t := range slices.Concat(op.GetLaunch().GetTaskInfos(), op.GetLaunchGroup().GetTaskGroup().GetTasks()) {
			count(t.GetContainer())
			count(t.GetExecutor().GetContainer())
		}
	}
	return n
}

// translateExecutor does for an executor, which may be nil, what docker.Translate does for a task.
func translateExecutor(e *mesos.ExecutorInfo) {
	if e.GetCommand() == nil {
		docker.BindPaths(e.GetContainer())
		return
	}
	t := &mesos.TaskInfo{Command: e.GetCommand(), Container: e.GetContainer(), Labels: e.GetLabels(), Resources: e.GetResources()}
	docker.Translate(t)
	e.Command, e.Container, e.Labels = t.GetCommand(), t.GetContainer(), t.GetLabels()
}

func checkShared(call *scheduler.Call, name string, m proto.Message) error {
	if err := checkSize(call, name, m, linkv1.MaxFramework); err != nil {
		return err
	}
	return checkParts(call, name, m, maxSharedParts)
}

func checkSize(call *scheduler.Call, name string, m proto.Message, limit int) error {
	if size := proto.Size(m); size > limit {
		return endpoint.Invalid(call, "%s has %d bytes; the limit is %d", name, size, limit)
	}
	return nil
}

func checkParts(call *scheduler.Call, name string, m proto.Message, limit int) error {
	if proto.Size(m) <= limit { // each part takes at least one byte
		return nil
	}
	encoded, err := proto.MarshalOptions{AllowPartial: true}.Marshal(m)
	if err = cmp.Or(err, protofield.Limit(limit, encoded, m.ProtoReflect().Descriptor())); err != nil {
		return endpoint.Invalid(call, "%s is too large: %v", name, err)
	}
	if len(encoded) > maxControls && protofield.Controls(encoded, m.ProtoReflect().Descriptor()) > maxControls {
		return endpoint.Invalid(call, "%s has more than %d control characters in its text; put binary data into the field 'data'", name, maxControls)
	}
	return nil
}
