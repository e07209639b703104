package scheduler

import (
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// A policy's reason for a denial can be long, because it can quote a group's executor. A queued call must not keep a copy
// of the reason for each task in the group.
func TestOneReasonForEachGroup(t *testing.T) {
	t.Parallel()
	tasks := []*mesos.TaskInfo{{}, {}}
	group := &mesos.Offer_Operation{Type: mesos.Offer_Operation_LAUNCH_GROUP.Enum(), LaunchGroup: &mesos.Offer_Operation_LaunchGroup{
		Executor: &mesos.ExecutorInfo{}, TaskGroup: &mesos.TaskGroupInfo{Tasks: tasks},
	}}
	launch := &mesos.Offer_Operation{Type: mesos.Offer_Operation_LAUNCH.Enum(), Launch: &mesos.Offer_Operation_Launch{TaskInfos: tasks}}
	parts := launches(func(info *mesos.TaskInfo) *auth.Task {
		return &auth.Task{Framework: &auth.Framework{}, Info: func() *mesos.TaskInfo { return info }}
	}, &scheduler.Call_Accept{Operations: []*mesos.Offer_Operation{group, launch, group}})
	var decisions []authorizer.Decision
	for i := range parts.objects() { // the objects are the tasks, plus each group's executor
		decisions = append(decisions, authorizer.Decision{Allowed: i == 5, Reason: "why"})
	}
	var event master.Call
	parts.judge(decisions, &event)
	var got []bool
	for _, d := range event.Denied {
		got = append(got, strings.Contains(d.Reason, ": why"))
	}
	if want := []bool{true, false, false, true, true, true, false}; !slices.Equal(got, want) {
		t.Errorf("these denials have the reason: %v, want %v", got, want)
	}
}
