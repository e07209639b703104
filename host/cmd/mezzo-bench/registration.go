package main

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/sim/crowd"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// registration is what an agent registers with, but for its tasks, which a framework has.
func registration(id string, n int, owner *mesos.FrameworkInfo) (*linkv1.Register, error) {
	hostname := fmt.Sprintf("host-%d", n)
	r := crowd.Registration(n, &mesos.AgentInfo{
		Id: &mesos.AgentID{Value: &id}, Hostname: &hostname, Port: proto.Int32(5051),
		Resources: []*mesos.Resource{framework.Scalar("cpus", 64), framework.Scalar("mem", 65536)},
	})
	encoded, err := proto.Marshal(owner)
	r.FrameworkInfos = [][]byte{encoded}
	return r, err
}

func runningTask(agent, id, owner, role string) (*linkv1.Task, error) {
	info := task(id, "/usr/local/bin/server", &mesos.Offer{AgentId: &mesos.AgentID{Value: &agent}})
	info.Command.Arguments = []string{"server", "--listen", "0.0.0.0:8080", "--name", id}
	info.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String("team"), Value: proto.String("web")}}}
	for _, r := range info.Resources {
		r.AllocationInfo = &mesos.Resource_AllocationInfo{Role: &role}
	}
	data, err := proto.Marshal(info)
	if err != nil {
		return nil, err
	}
	status, err := proto.Marshal(&mesos.TaskStatus{
		TaskId: info.TaskId, State: mesos.TaskState_TASK_RUNNING.Enum(), Source: mesos.TaskStatus_SOURCE_EXECUTOR.Enum(),
		AgentId: info.AgentId, ExecutorId: &mesos.ExecutorID{Value: &id}, Timestamp: proto.Float64(float64(time.Now().Unix())),
		ContainerStatus: &mesos.ContainerStatus{
			ContainerId: &mesos.ContainerID{Value: proto.String("c0ffee00-0000-4000-8000-000000000000")}, ExecutorPid: proto.Uint32(4711),
			NetworkInfos: []*mesos.NetworkInfo{{IpAddresses: []*mesos.NetworkInfo_IPAddress{{IpAddress: proto.String("10.0.0.1")}}}},
		},
	})
	if err != nil {
		return nil, err
	}
	return &linkv1.Task{
		FrameworkId: owner, TaskInfo: data, ExecutorId: id, LatestState: int32(mesos.TaskState_TASK_RUNNING), Statuses: [][]byte{status},
	}, nil
}
