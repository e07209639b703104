package master

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/task/taskinfo"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// checkExecutor checks the executor of tasks that need some resources, and brings it into the form that is stored. If the agent
// doesn't have the executor yet, checkExecutor returns it, and its resources are part of the total.
func (x *acceptance) checkExecutor(e *mesos.ExecutorInfo, need resource.Resources) (_ *Executor, total resource.Resources, _ error) {
	if err := x.checkExecutorParts(e); err != nil {
		return nil, need, err
	}
	own, err := x.resourcesOf(e.GetResources())
	if err != nil {
		return nil, need, mesosErrorf("Executor uses invalid resources: %w", err)
	}
	if err := checkRevocable(own, need); err != nil {
		return nil, need, err
	}
	e.FrameworkId, e.Resources = &mesos.FrameworkID{Value: proto.String(x.f.ID)}, wire.ToMesos(own, stored)
	next := &Executor{Framework: x.f.ID, Agent: x.agent.ID, ID: e.GetExecutorId().GetValue(), Resources: own, account: x.f.account}
	old := x.m.executors.get(next.key())
	if old != nil && old.borrows {
		e.Labels = withMark(e.GetLabels())
	}
	next.Encoded = encodeExecutor(e)
	parts, _ := protofield.Check(next.Encoded, e.ProtoReflect().Descriptor()) // it has just been encoded
	x.m.weighParts(parts)
	switch {
	case old != nil && bytes.Equal(old.Encoded, next.Encoded):
		return nil, need, nil
	case old != nil:
		return nil, need, mesosErrorf("ExecutorInfo is not compatible with existing ExecutorInfo with same ExecutorID '%s'", next.ID)
	case x.m.executorsAt.size(taskKey(x.f.ID, x.agent.ID)) >= maxExecutors:
		return nil, need, mesosErrorf("Framework already has %d executors on the agent, which is the limit", maxExecutors)
	}
	total, err = together(need, own)
	return next, total, err
}

// encodeExecutor encodes an executor without the values of its secrets.
func encodeExecutor(e *mesos.ExecutorInfo) []byte {
	public := proto.CloneOf(e)
	taskinfo.TakeSecrets(&mesos.TaskInfo{Executor: public})
	return encode(public)
}

// checkRevocable checks that a container doesn't get a resource both as a revocable and as a normal one.
func checkRevocable(executor, tasks resource.Resources) error {
	revocable := map[string]bool{}
	for _, all := range []resource.Resources{executor, tasks} {
		for r := range all.All() {
			if other, seen := revocable[r.Name]; seen && other != r.Revocable {
				return mesosErrorf("Task (and its executor, if exists) uses both revocable and non-revocable %s", r.Name)
			}
			revocable[r.Name] = r.Revocable
		}
	}
	return nil
}

// together adds the resources of tasks and executors. No two of them can have the same port.
func together(a, b resource.Resources) (resource.Resources, error) {
	sum, added := addApart(a, b)
	if !added.Equal(b) {
		return a, mesosErrorf("Resources %s can't be used together with %s: they overlap, or are too large", b, a)
	}
	return sum, nil
}

// allTogether is like together, for one or more tasks. It adds up each half first, because adding them one by one takes quadratic time.
func allTogether(needs []resource.Resources) (resource.Resources, error) {
	if len(needs) == 1 {
		return needs[0], nil
	}
	first, err := allTogether(needs[:len(needs)/2])
	if err != nil {
		return first, err
	}
	second, err := allTogether(needs[len(needs)/2:])
	if err != nil {
		return second, err
	}
	return together(first, second)
}

func (x *acceptance) checkExecutorParts(e *mesos.ExecutorInfo) error {
	if err := validateID(e.GetExecutorId().GetValue()); err != nil {
		return err
	}
	if id := e.GetFrameworkId().GetValue(); e.GetFrameworkId() != nil && id != x.f.ID {
		return mesosErrorf("ExecutorInfo has an invalid FrameworkID (Actual: %s vs Expected: %s)", id, x.f.ID)
	}
	if e.GetShutdownGracePeriod().GetNanoseconds() < 0 {
		return mesosErrorf("ExecutorInfo's 'shutdown_grace_period' must be non-negative")
	}
	if c := e.GetContainer(); c != nil {
		if err := checkContainer(c); err != nil {
			return mesosErrorf("Executor's 'ContainerInfo' is invalid: %w", err)
		}
		if linux := c.GetLinuxInfo(); linux != nil && linux.ShareCgroups != nil && linux.GetShareCgroups() {
			return mesosErrorf("The 'share_cgroups' field cannot be set to 'true' on executor containers")
		}
	}
	switch e.GetType() {
	case mesos.ExecutorInfo_DEFAULT:
		switch {
		case e.GetCommand() != nil:
			return errors.New("'ExecutorInfo.command' must not be set for 'DEFAULT' executor")
		case e.GetContainer() != nil && e.GetContainer().GetType() != mesos.ContainerInfo_MESOS:
			return errors.New("'ExecutorInfo.container.type' must be 'MESOS' for 'DEFAULT' executor")
		case e.GetContainer().GetMesos().GetImage() != nil:
			return errors.New("'ExecutorInfo.container.mesos.image' must not be set for 'DEFAULT' executor")
		}
	default:
		if e.GetCommand() == nil {
			return errors.New("'ExecutorInfo.command' must be set for 'CUSTOM' executor")
		}
		return cmp.Or(checkCommand(e.GetCommand()), x.checkUser(&mesos.TaskInfo{Executor: e}))
	}
	return nil
}

// The minimum resources of a task group's executor.
const (
	minCPUs = resource.Scalar(10)     // 0.01
	minMem  = resource.Scalar(32_000) // MB
)

// maxGroup limits the size of a task group, because all of its tasks are checked in one step.
const maxGroup = 40

// checkGroupSize checks that a group's tasks together take no longer to check than the largest single task.
func checkGroupSize(tasks []*mesos.TaskInfo) error {
	if len(tasks) > maxGroup {
		return mesosErrorf("Task group has %d tasks, more than %d", len(tasks), maxGroup)
	}
	parts := 0
	for _, t := range tasks {
		if parts += conversion.Parts(t.GetResources()); parts > conversion.MaxParts {
			return mesosErrorf("Task group uses too many resources, ranges or labels")
		}
	}
	return nil
}

// Each task of a group gets a copy of the executor. These limits keep the copies within one step, and one message to the agent.
const (
	maxCopiedParts = 10_000
	maxCopiedBytes = 2 << 20
)

// checkCopies checks that each task of a group can get a copy of the executor. Call it after checkExecutor, which adds roles and can make
// the executor ten times as large.
func checkCopies(e *mesos.ExecutorInfo, tasks int) error {
	encoded := encode(e)
	parts, _ := protofield.Check(encoded, e.ProtoReflect().Descriptor()) // it has just been encoded
	if parts*tasks > maxCopiedParts || len(encoded)*tasks > maxCopiedBytes {
		return mesosErrorf("Each task gets a copy of the executor, and the copies add up to more than %d bytes or %d parts (resources, labels and so on): "+
			"use a smaller executor, or several groups", maxCopiedBytes, maxCopiedParts)
	}
	return nil
}

// checkGroup validates a LAUNCH_GROUP with at least one task.
func (x *acceptance) checkGroup(op *mesos.Offer_Operation) (*launching, error) {
	if op.GetId() != nil {
		return nil, mesosErrorf("Operation id cannot be set on LAUNCH_GROUP: task statuses report its outcome")
	}
	e, tasks := op.GetLaunchGroup().GetExecutor(), op.GetLaunchGroup().GetTaskGroup().GetTasks()
	if err := cmp.Or(checkGroupSize(tasks), x.checkGroupExecutor(e)); err != nil {
		return nil, err
	}
	needs := make([]resource.Resources, len(tasks))
	for i, t := range tasks {
		err := x.checkGrouped(t, e, tasks[:i])
		if err == nil {
			needs[i], err = x.needOf(t)
		}
		if err != nil {
			return nil, mesosErrorf("Task '%s' is invalid: %w", t.GetTaskId().GetValue(), err)
		}
	}
	total, err := allTogether(needs)
	if err != nil {
		return nil, mesosErrorf("Task group is invalid: %w", err)
	}
	next, total, err := x.checkExecutor(e, total)
	if err == nil {
		err = checkCopies(e, len(tasks))
	}
	if err != nil {
		return nil, err
	}
	if !x.left.Covers(total) {
		return nil, mesosErrorf("Total resources %s required by task group and its executor are more than available %s", total, x.left)
	}
	l := &launching{executor: next}
	if err := x.borrowIfNeeded(l, e, total, tasks...); err != nil {
		return nil, err
	}
	for i, t := range tasks {
		t.Executor = e
		l.add(x, t, needs[i])
		_ = taskinfo.GiveSecrets(t, l.runs[i].GetSecrets()) // the next task needs the executor's secrets too, and copying the executor is slow
	}
	return l, nil
}

func (x *acceptance) checkGroupExecutor(e *mesos.ExecutorInfo) error {
	if e.GetType() == mesos.ExecutorInfo_UNKNOWN {
		return errors.New("'ExecutorInfo.type' must be set")
	}
	if err := x.checkExecutorParts(e); err != nil {
		return err
	}
	own, err := x.resourcesOf(e.GetResources())
	switch {
	case err != nil:
		return err
	case own.Amount("cpus") < minCPUs:
		return mesosErrorf("Executor uses less CPUs (or none) than the minimum required (0.01)")
	case own.Amount("mem") < minMem:
		return mesosErrorf("Executor uses less memory (or none) than the minimum required (32MB)")
	case own.Amount("disk") == 0 && !isOrdered(e):
		return mesosErrorf("Executor uses no disk")
	}
	return nil
}

func isOrdered(e *mesos.ExecutorInfo) bool {
	return e.GetType() == mesos.ExecutorInfo_DEFAULT && slices.ContainsFunc(e.GetLabels().GetLabels(), func(l *mesos.Label) bool {
		return l.GetKey() == jobproto.OrderedLabel && l.GetValue() == "true"
	})
}

// checkGrouped checks one task of a group, and gives it the group's executor.
func (x *acceptance) checkGrouped(t *mesos.TaskInfo, e *mesos.ExecutorInfo, before []*mesos.TaskInfo) error {
	id := t.GetTaskId().GetValue()
	switch {
	case slices.ContainsFunc(before, func(other *mesos.TaskInfo) bool { return other.GetTaskId().GetValue() == id }):
		return mesosErrorf("Task has duplicate ID: %s", id)
	case t.GetExecutor() != nil && !proto.Equal(t.GetExecutor(), e):
		return errors.New("'TaskInfo.executor' must not be set")
	case t.GetContainer().GetType() == mesos.ContainerInfo_DOCKER && t.GetContainer() != nil && !isOrdered(e):
		return mesosErrorf("Docker ContainerInfo is not supported on the task")
	case len(before) > 0 && sharesCgroups(t) != sharesCgroups(before[0]):
		return mesosErrorf("All tasks of an executor must have the same value of 'share_cgroups'")
	}
	t.Executor = e
	return x.checkAnyTask(t, true)
}
