//go:build linux

package hostile

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Tasks with huge descriptions fill the memory of neither master nor agent, whether they run or have ended.
func TestHugeTasks(t *testing.T) {
	long := func(t *mesos.TaskInfo) {
		t.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String("k"), Value: proto.String(megabytes(3))}}}
	}
	manyParts := func(t *mesos.TaskInfo) {
		t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: make([]*mesos.NetworkInfo, 8000)}
	}
	for _, attack := range []struct {
		name, command  string
		change         cluster.Change
		rounds, atOnce int
	}{
		{"long and short-lived", "true", long, 20, 3},
		{"long", "sleep 1000", long, 12, 3},
		{"many parts", "sleep 1000", manyParts, 16, 10},
	} {
		t.Run(attack.name, func(t *testing.T) {
			c := start(t, cluster.Site{Master: smallQuota, Agent: `max_principal_memory = "48MiB"`, Resources: "cpus:100;mem:100000;disk:1000"})
			b := newBystander(t, c)
			f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
			b.endures(func() {
				for round := range attack.rounds {
					var tasks []*mesos.TaskInfo
					for i := range attack.atOnce {
						tasks = append(tasks, cluster.Shell(fmt.Sprint(round, "-", i), attack.command, attack.change))
					}
					f.MustSend(&scheduler.Call{Type: scheduler.Call_REVIVE.Enum()})
					f.Launch(tasks...)
					for _, task := range tasks {
						f.AwaitStatus(task.GetTaskId().GetValue(), "starts or fails", func(*mesos.TaskStatus) bool { return true })
					}
				}
			})
			f.Teardown()
		})
	}
}

// The largest description that a framework can have isn't copied for each of its tasks, metrics and requests.
func TestHugeFramework(t *testing.T) {
	c := start(t, cluster.Site{Authorizer: patient})
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf), cluster.With(func(info *mesos.FrameworkInfo) {
		info.Name, info.User = proto.String(strings.Repeat(" ", 1024)), proto.String(strings.Repeat("u", 512))
		info.Hostname = proto.String(strings.Repeat("h", 29_500))
	}))
	f.Run(cluster.Shell("large", "sleep 1000", cluster.User("nobody"), func(t *mesos.TaskInfo) { t.Data = make([]byte, 3<<20) }))
	file := "/files/read?path=" + f.SandboxPath("large", "stdout")
	var denied []*mesos.TaskInfo
	for i := range 10_000 {
		denied = append(denied, cluster.Shell(fmt.Sprint(i), "true"))
	}
	b.endures(func() {
		if err := f.Accept(f.Offer(nil), denied...); err != nil {
			t.Error(err)
		}
		f.Await("9999", mesos.TaskState_TASK_ERROR)
		readFromAgent(t, c, file, 200)
	})
}
