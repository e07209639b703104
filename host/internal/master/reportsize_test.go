package master

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Decoded, an empty label takes many times its length, so a registration must not keep many.
func TestReportsKeepNoUncountedParts(t *testing.T) {
	t.Parallel()
	labels := &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: proto.String("")}}, 600)}
	info := withID(framework("x"), "F")
	info.Labels = labels
	task := linkTask("F", "t", "S", mesos.TaskState_TASK_RUNNING, 0)
	for n := range maxReportedStatuses {
		task.Statuses = append(task.Statuses, encode(&mesos.TaskStatus{TaskId: &mesos.TaskID{Value: proto.String("t")}, State: mesos.TaskState(n % 2).Enum(), Labels: labels}))
	}
	r, err := readReport(&linkv1.Register{FrameworkInfos: [][]byte{encode(info)}, Tasks: []*linkv1.Task{task}})
	if err != nil || r.frameworks[0].info.GetLabels() != nil || len(r.tasks[0].statuses) == 0 || len(r.tasks[0].statuses) > maxStatuses {
		t.Errorf("got %+v and %v", r, err)
	}
	operation := &linkv1.Operation{Info: encode(&mesos.Offer_Operation{Launch: &mesos.Offer_Operation_Launch{TaskInfos: []*mesos.TaskInfo{{Labels: labels}}}})}
	if _, err := readReport(&linkv1.Register{Operations: slices.Repeat([]*linkv1.Operation{operation}, 1000)}); err == nil || !strings.Contains(err.Error(), "parts") {
		t.Errorf("operations with many parts: %v", err)
	}
}

func TestReportedStatusesHaveStatesThatTheFrameworkKnows(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, f := r.subscribe(framework("x"))
	r.say(r.connect("i"), registering(agentInfo("", "h"), []*linkv1.Task{linkTask(f, "t", "S", mesos.TaskState_TASK_GONE, 1)}))
	if got := r.m.State().Task(f, "t").Statuses(); len(got) != 1 || got[0].GetState() != mesos.TaskState_TASK_LOST {
		t.Errorf("the statuses are %v", got)
	}
}
