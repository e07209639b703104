//go:build linux

package hostile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A short task can refer to a secret a hundred times, and each of its checks gets a copy of all variables.
func TestVariablesThatMultiply(t *testing.T) {
	secrets := t.TempDir()
	if err := os.Mkdir(filepath.Join(secrets, "mallory"), 0o755); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, filepath.Join(secrets, "mallory"), "long", strings.Repeat("x", 15_000))
	c := start(t, cluster.Site{Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("secret", "files", fmt.Sprintf("config { folder = %q }", secrets))
	}})
	b, f := newBystander(t, c), cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	multiply := func(task *mesos.TaskInfo) {
		check := &mesos.CommandInfo{Value: new("true")}
		task.Check = &mesos.CheckInfo{Type: mesos.CheckInfo_COMMAND.Enum(), Command: &mesos.CheckInfo_Command{Command: check}}
		task.HealthCheck = &mesos.HealthCheck{Type: mesos.HealthCheck_COMMAND.Enum(), Command: check}
		task.Command.Environment = &mesos.Environment{}
		for i := range 100 {
			task.Command.Environment.Variables = append(task.Command.Environment.Variables, &mesos.Environment_Variable{
				Name: new(fmt.Sprint("S", i)), Type: mesos.Environment_Variable_SECRET.Enum(),
				Secret: &mesos.Secret{Type: mesos.Secret_REFERENCE.Enum(), Reference: &mesos.Secret_Reference{Name: new("long")}},
			})
		}
	}
	var tasks []*mesos.TaskInfo
	for i := range 32 {
		tasks = append(tasks, cluster.Shell(fmt.Sprint(i), "true", multiply, cluster.Resources(cluster.Scalar("cpus", 0.01), cluster.Scalar("mem", 64))))
	}
	b.endures(func() {
		if err := f.Accept(f.Roomy(), tasks...); err != nil {
			t.Fatal(err)
		}
		finished := 0
		for _, task := range tasks {
			s := f.AwaitStatus(task.GetTaskId().GetValue(), "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
			if s.GetState() == mesos.TaskState_TASK_FINISHED {
				finished++
			} else if !strings.Contains(s.GetMessage(), "use smaller secrets") {
				t.Errorf("got %v", s)
			}
		}
		if finished < len(tasks)/2 {
			t.Errorf("only %d tasks have finished", finished)
		}
	})
}
