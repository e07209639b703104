package scheduler

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Calls that don't fit into a message to an agent are refused.
func TestCallsTooLargeForAgents(t *testing.T) {
	t.Parallel()
	framework := &mesos.FrameworkID{Value: proto.String("f")}
	text := func(n int) *string { return proto.String(strings.Repeat("x", n)) }
	info := func(n int) *mesos.FrameworkInfo {
		return &mesos.FrameworkInfo{Id: framework, User: proto.String("u"), WebuiUrl: text(n)}
	}
	for _, tt := range []struct {
		limit int
		call  func(n int) *scheduler.Call
	}{
		{linkv1.MaxFramework, func(n int) *scheduler.Call {
			return &scheduler.Call{Type: scheduler.Call_SUBSCRIBE.Enum(), Subscribe: &scheduler.Call_Subscribe{FrameworkInfo: info(n)}}
		}},
		{linkv1.MaxFramework, func(n int) *scheduler.Call {
			return &scheduler.Call{Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{FrameworkInfo: info(n)}}
		}},
		{maxUser + 1, func(n int) *scheduler.Call {
			long := &mesos.FrameworkInfo{Id: framework, User: text(n)}
			return &scheduler.Call{Type: scheduler.Call_SUBSCRIBE.Enum(), Subscribe: &scheduler.Call_Subscribe{FrameworkInfo: long}}
		}},
		{maxName + 1, func(n int) *scheduler.Call {
			named := &mesos.FrameworkInfo{Id: framework, Name: text(n)}
			return &scheduler.Call{Type: scheduler.Call_SUBSCRIBE.Enum(), Subscribe: &scheduler.Call_Subscribe{FrameworkInfo: named}}
		}},
		{linkv1.MaxFramework, func(n int) *scheduler.Call {
			group := &mesos.Offer_Operation_LaunchGroup{Executor: &mesos.ExecutorInfo{Name: text(n)}}
			return &scheduler.Call{Type: scheduler.Call_ACCEPT.Enum(), Accept: &scheduler.Call_Accept{Operations: []*mesos.Offer_Operation{{LaunchGroup: group}}}}
		}},
		{linkv1.MaxPart, func(n int) *scheduler.Call {
			return &scheduler.Call{Type: scheduler.Call_MESSAGE.Enum(), Message: &scheduler.Call_Message{Data: make([]byte, n)}}
		}},
		{linkv1.MaxPart, func(n int) *scheduler.Call {
			launch := &mesos.Offer_Operation_Launch{TaskInfos: []*mesos.TaskInfo{{}, {Data: make([]byte, n)}}}
			return &scheduler.Call{Type: scheduler.Call_ACCEPT.Enum(), Accept: &scheduler.Call_Accept{
				Operations: []*mesos.Offer_Operation{{Type: mesos.Offer_Operation_LAUNCH.Enum(), Launch: launch}},
			}}
		}},
		{linkv1.MaxOrder, func(n int) *scheduler.Call {
			return &scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{TaskId: &mesos.TaskID{Value: text(n)}}}
		}},
		{linkv1.MaxOrder, func(n int) *scheduler.Call {
			return &scheduler.Call{Type: scheduler.Call_SHUTDOWN.Enum(), Shutdown: &scheduler.Call_Shutdown{ExecutorId: &mesos.ExecutorID{Value: text(n)}}}
		}},
		{linkv1.MaxOrder, func(n int) *scheduler.Call {
			request := &mesos.Request{AgentId: &mesos.AgentID{Value: text(n)}}
			return &scheduler.Call{Type: scheduler.Call_REQUEST.Enum(), Request: &scheduler.Call_Request{Requests: []*mesos.Request{request}}}
		}},
		{linkv1.MaxOrder, func(n int) *scheduler.Call {
			ack := &scheduler.Call_Acknowledge{TaskId: &mesos.TaskID{Value: text(n)}, Uuid: make([]byte, uuidBytes)}
			return &scheduler.Call{Type: scheduler.Call_ACKNOWLEDGE.Enum(), Acknowledge: ack}
		}},
	} {
		small, large := tt.call(tt.limit-100), tt.call(tt.limit)
		small.FrameworkId, large.FrameworkId = framework, framework
		if err := validate(small); err != nil {
			t.Errorf("%s just within the limit: got %v, want no error", small.GetType(), err)
		}
		if err := validate(large); err == nil || !strings.Contains(err.Error(), "the limit is") {
			t.Errorf("%s beyond the limit: got %v, want an error", large.GetType(), err)
		}
	}
}

func TestTaskWithManyParts(t *testing.T) {
	t.Parallel()
	for arguments, valid := range map[int]bool{9000: true, 11_000: false} {
		err := checkTasks(&scheduler.Call{Accept: &scheduler.Call_Accept{Operations: []*mesos.Offer_Operation{{
			Launch: &mesos.Offer_Operation_Launch{TaskInfos: []*mesos.TaskInfo{{Command: &mesos.CommandInfo{Arguments: make([]string, arguments)}}}},
		}}}})
		if (err == nil) != valid {
			t.Errorf("%d arguments: %v", arguments, err)
		}
	}
}

// A few calls with 32,000 empty requests each would overflow the allocator's queue.
func TestRequestsAreLimited(t *testing.T) {
	t.Parallel()
	for n, valid := range map[int]bool{maxRequests: true, maxRequests + 1: false} {
		call := &scheduler.Call{
			Type: scheduler.Call_REQUEST.Enum(), FrameworkId: &mesos.FrameworkID{Value: proto.String("f")},
			Request: &scheduler.Call_Request{Requests: slices.Repeat([]*mesos.Request{{}}, n)},
		}
		if err := validate(call); (err == nil) != valid {
			t.Errorf("%d requests: got %v", n, err)
		}
	}
}

// Translating takes several times a parameter's length in memory, and happens before the caller is known to have a framework.
func TestLargeTaskIsNotTranslated(t *testing.T) {
	t.Parallel()
	task := &mesos.TaskInfo{Container: &mesos.ContainerInfo{Type: mesos.ContainerInfo_DOCKER.Enum(), Docker: &mesos.ContainerInfo_DockerInfo{
		Parameters: []*mesos.Parameter{{Key: new("hostname"), Value: new(strings.Repeat("x", linkv1.MaxPart))}},
	}}}
	err := checkTasks(&scheduler.Call{Accept: &scheduler.Call_Accept{Operations: []*mesos.Offer_Operation{{
		Launch: &mesos.Offer_Operation_Launch{TaskInfos: []*mesos.TaskInfo{task}},
	}}}})
	if translated := task.GetContainer().GetHostname() != ""; err == nil || translated {
		t.Errorf("got error %v and translated = %v, want an error before the translation", err, translated)
	}
}

// Translating makes a parameter or a volume several times as large, so a call can't have as many as fit into its memory.
func TestDockerPartsOfCallAreLimited(t *testing.T) {
	t.Parallel()
	const each = 500
	container := &mesos.ContainerInfo{
		Type: mesos.ContainerInfo_MESOS.Enum(), Volumes: slices.Repeat([]*mesos.Volume{{}}, each/2),
		Docker: &mesos.ContainerInfo_DockerInfo{Parameters: slices.Repeat([]*mesos.Parameter{{}}, each/2)},
	}
	executor := &mesos.ExecutorInfo{Container: container}
	for name, op := range map[string]*mesos.Offer_Operation{
		"task":             {Launch: &mesos.Offer_Operation_Launch{TaskInfos: []*mesos.TaskInfo{{Container: container}}}},
		"task's executor":  {Launch: &mesos.Offer_Operation_Launch{TaskInfos: []*mesos.TaskInfo{{Executor: executor}}}},
		"group's executor": {LaunchGroup: &mesos.Offer_Operation_LaunchGroup{Executor: executor}},
		"group's task":     {LaunchGroup: &mesos.Offer_Operation_LaunchGroup{TaskGroup: &mesos.TaskGroupInfo{Tasks: []*mesos.TaskInfo{{Container: container}}}}},
	} {
		for times, valid := range map[int]bool{maxDockerParts / each: true, maxDockerParts/each + 1: false} {
			err := checkTasks(&scheduler.Call{Accept: &scheduler.Call_Accept{Operations: slices.Repeat([]*mesos.Offer_Operation{op}, times)}})
			if (err == nil) != valid {
				t.Errorf("%s, %d times: got error %v, want valid = %v", name, times, err, valid)
			}
		}
	}
}

// A call has room for 48,000 tasks with executors. Authorizing them would take longer than clients wait.
func TestTasksOfCallAreLimited(t *testing.T) {
	t.Parallel()
	for n, valid := range map[int]bool{10_000: true, 10_001: false} {
		tasks := slices.Repeat([]*mesos.TaskInfo{{}}, n)
		err := validate(&scheduler.Call{
			Type: scheduler.Call_ACCEPT.Enum(), FrameworkId: &mesos.FrameworkID{Value: new("f")},
			Accept: &scheduler.Call_Accept{Operations: []*mesos.Offer_Operation{
				{Launch: &mesos.Offer_Operation_Launch{TaskInfos: tasks[100:]}},
				{LaunchGroup: &mesos.Offer_Operation_LaunchGroup{TaskGroup: &mesos.TaskGroupInfo{Tasks: tasks[:100]}}},
			}},
		})
		if (err == nil) != valid {
			t.Errorf("%d tasks: got error %v, want valid = %v", n, err, valid)
		}
	}
}

// A call has room for 100,000 empty operations. Refusing them one by one would slow down other frameworks.
func TestOperationsOfCallAreLimited(t *testing.T) {
	t.Parallel()
	for n, valid := range map[int]bool{10_000: true, 10_001: false} {
		err := validate(&scheduler.Call{
			Type: scheduler.Call_ACCEPT.Enum(), FrameworkId: &mesos.FrameworkID{Value: new("f")},
			Accept: &scheduler.Call_Accept{Operations: slices.Repeat([]*mesos.Offer_Operation{{}}, n)},
		})
		if (err == nil) != valid {
			t.Errorf("%d operations: got error %v, want valid = %v", n, err, valid)
		}
	}
}
