package runas_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestTask(t *testing.T) {
	t.Parallel()
	command := func(user string) *mesos.CommandInfo { return &mesos.CommandInfo{User: proto.String(user)} }
	for _, tt := range []struct {
		info                   *mesos.TaskInfo
		framework, agent, want string
	}{
		{nil, "", "", "root"},
		{&mesos.TaskInfo{Command: command("")}, "", "", "root"},
		{&mesos.TaskInfo{Command: command("")}, "app", "", "app"},
		{&mesos.TaskInfo{Command: command("web")}, "app", "", "web"},
		{&mesos.TaskInfo{Executor: &mesos.ExecutorInfo{Command: command("web")}}, "app", "", "web"},
		{&mesos.TaskInfo{Command: command("web")}, "app", "mezzo", "mezzo"},
	} {
		if got := runas.Task(tt.info, tt.framework, tt.agent); got != tt.want {
			t.Errorf("Task(%v, %q, %q) = %q, want %q", tt.info, tt.framework, tt.agent, got, tt.want)
		}
	}
}
