package auth

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestNetworkLabelsNeedTheirRightsOnEveryPath(t *testing.T) {
	t.Parallel()
	master := NewControl(&oracle{authorize: func(r authorizer.Request) (authorizer.Answer, error) {
		return authorizer.Answer{Decisions: []authorizer.Decision{{Allowed: r.Action == authorizer.RunTask}}}, nil
	}})
	who := Principal{Name: "shop"}
	forwarded := WithSecond(t.Context(), func(ctx context.Context, q Question) (Opinion, error) {
		var received Question
		data, _ := json.Marshal(q)
		if err := json.Unmarshal(data, &received); err != nil {
			return Opinion{}, err
		}
		return master.Opinion(ctx, who, received)
	})
	task := func(info *mesos.TaskInfo) *Task {
		return &Task{Framework: &Framework{Principal: who.Name}, Info: func() *mesos.TaskInfo { return info }}
	}
	for label, action := range labelActions {
		container := &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{{
			Name: new("cluster"), Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: &label, Value: new("x")}}},
		}}}
		for name, o := range map[string]Object{
			"a standalone container": task(&mesos.TaskInfo{Container: container}),
			"a nested container":     NestedTask{task(&mesos.TaskInfo{Container: container})},
			"an executor":            task(&mesos.TaskInfo{Executor: &mesos.ExecutorInfo{Container: container}}),
		} {
			_, direct := master.Check(t.Context(), who, authorizer.RunTask, o)
			_, onAgent := NewControl(nil).Check(forwarded, who, authorizer.RunTask, o)
			for _, err := range []error{direct, onAgent} {
				if err == nil || !strings.Contains(err.Error(), string(action)) {
					t.Errorf("%s with %s: got %v", name, label, err)
				}
			}
		}
	}
}
