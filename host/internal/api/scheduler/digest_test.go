package scheduler

import (
	"context"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// imageList is an authorizer that allows only the images with some names.
type imageList struct {
	authorizer.Authorizer

	names []string
}

func (l imageList) Authorize(_ context.Context, r authorizer.Request) (a authorizer.Answer, _ error) {
	for _, o := range r.Objects {
		image, _ := o.Fields["image"].(string)
		a.Decisions = append(a.Decisions, authorizer.Decision{Allowed: slices.Contains(l.names, image)})
	}
	return a, nil
}

func TestDigestLabelNeedsTheRightToTheDigest(t *testing.T) {
	t.Parallel()
	member, jobs := auth.Principal{Name: "alice"}, auth.Principal{Name: "web", Claims: map[string]string{team.SchedulerClaim: "true"}}
	describe := func(info *mesos.TaskInfo) *auth.Task {
		return &auth.Task{Framework: &auth.Framework{}, Info: func() *mesos.TaskInfo { return info }}
	}
	for _, c := range []struct {
		who     auth.Principal
		digests []string
		kept    bool
	}{
		{member, []string{"allowed"}, true},
		{member, []string{"other"}, false},
		{member, []string{"allowed", "other"}, false},
		{jobs, []string{"other"}, true},
	} {
		task := &mesos.TaskInfo{Labels: &mesos.Labels{}, Container: &mesos.ContainerInfo{
			Type: mesos.ContainerInfo_DOCKER.Enum(), Docker: &mesos.ContainerInfo_DockerInfo{Image: new("app:1")},
		}}
		for _, digest := range c.digests {
			task.Labels.Labels = append(task.Labels.Labels, &mesos.Label{Key: new(jobproto.ByDigestLabel), Value: &digest})
		}
		accept := &scheduler.Call_Accept{Operations: []*mesos.Offer_Operation{{
			Type: mesos.Offer_Operation_LAUNCH.Enum(), Launch: &mesos.Offer_Operation_Launch{TaskInfos: []*mesos.TaskInfo{task}},
		}}}
		e := &Endpoint{Config: Config{Control: auth.NewControl(imageList{names: []string{"app:1", "app:1@allowed"}})}}
		err := e.vetDigests(t.Context(), c.who, describe, accept)
		if err != nil || pullsByDigest(task) != c.kept || task.GetContainer().GetDocker().GetImage() != "app:1" {
			t.Errorf("%+v: got the task %v, and the error %v", c, task, err)
		}
	}
}
