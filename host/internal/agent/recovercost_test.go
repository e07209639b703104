package agent

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// Labels must not slow down a restart. A tenant can have thousands of tasks that share a framework's labels, and 16 statuses with
// labels for each task.
func TestRecoverySkipsLabels(t *testing.T) { //nolint:paralleltest // it counts allocations
	labels := &mesos.Labels{}
	for range 990 {
		labels.Labels = append(labels.Labels, &mesos.Label{Key: new("")})
	}
	ofFramework := func(fi *mesos.FrameworkInfo, _ *mesos.TaskInfo) { fi.Labels = labels }
	const n = 40
	for name, leave := range map[string]func(*rig) []containerizer.Recovered{
		"tasks": func(r *rig) []containerizer.Recovered {
			r.register()
			for i := range n {
				r.launch(fmt.Sprint(i), ofFramework)
			}
			return nil
		},
		"executors": func(r *rig) []containerizer.Recovered {
			r.register()
			for i := range n {
				r.say(inExecutor(fmt.Sprint(i), true, ofFramework, with(func(ti *mesos.TaskInfo) { ti.Executor.ExecutorId.Value = ti.TaskId.Value })))
			}
			return nil
		},
		"statuses": func(r *rig) []containerizer.Recovered {
			c := r.runExecutor()
			for i := range n {
				r.step(ExecutorCall{ID: 2, Container: c, Call: &executorv1.Call{Type: executorv1.Call_UPDATE.Enum(), Update: &executorv1.Call_Update{
					Status: &mesos.TaskStatus{
						TaskId: &mesos.TaskID{Value: new("t1")}, State: mesos.TaskState_TASK_RUNNING.Enum(), Uuid: fmt.Appendf(nil, "%016d", i), Labels: labels,
					},
				}}})
			}
			return []containerizer.Recovered{{ID: c, State: containerizer.Running}}
		},
	} {
		r := newRig(t, func(c *Config) { c.Resources = parse(t, "cpus:100;mem:100000") })
		found := leave(r)
		if len(r.values) < n {
			t.Fatalf("%s: there are only %d records", name, len(r.values))
		}
		if c := measure(func() { r.start(found...) }); c.bytes > n*80<<10 {
			t.Errorf("%s: recovering %d of them took %v", name, n, c)
		}
	}
}

func TestSkimStatus(t *testing.T) {
	t.Parallel()
	for _, data := range [][]byte{nil, {}, []byte("data")} {
		status := &mesos.TaskStatus{
			TaskId: &mesos.TaskID{Value: new("t")}, State: mesos.TaskState_TASK_FAILED.Enum(), Timestamp: new(1.5), Uuid: []byte("uuid"),
		}
		want := encode(status)
		status.Data, status.Message, status.Labels = data, new("message"), &mesos.Labels{}
		encoded := encode(status)
		got, kept, err := skimStatus("t", encoded)
		if err != nil || !bytes.Equal(encode(got), want) || !bytes.Equal(kept, withoutData(status, encoded)) {
			t.Errorf("with the data %q: got %v, %q, %v", data, got, kept, err)
		}
	}
}
