//go:build linux

package hostile

import (
	"fmt"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Most of a short task's memory is outside of its description: in keys, in statuses and in the web UI. The budget must count all of that.
func TestShortTasksTakeNoMoreThanTheBudget(t *testing.T) {
	const budget, batch = 16 << 20, 200
	c := start(t, cluster.Site{
		Resources: "cpus:100;mem:10000;disk:1000", Master: `max_principal_memory = "16MiB"`, Allocator: `config { allocation_interval = "20ms" }`,
	})
	f := cluster.NewFramework(t, c, as(mallory), cluster.Speaking(cluster.Protobuf), cluster.NotAcknowledging,
		cluster.With(func(i *mesos.FrameworkInfo) { i.Name = new(strings.Repeat("n", 120)) }))
	f.ID = &mesos.FrameworkID{Value: new(strings.Repeat("f", 255))}
	f.MustSubscribe()
	// The agent refuses this volume with a long message. The task stays until the framework acknowledges that.
	invalid := &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Volumes: []*mesos.Volume{{
		ContainerPath: new("/" + strings.Repeat("\x01", 110) + "\x00"), Mode: mesos.Volume_RO.Enum(), Image: &mesos.Image{Type: mesos.Image_DOCKER.Enum()},
	}}}
	before, launched := liveHeap(t, c, c.Address), 0
	for full := false; !full; {
		tasks := make([]*mesos.TaskInfo, batch)
		for i := range tasks {
			launched++
			tasks[i] = &mesos.TaskInfo{
				Name: new(""), TaskId: &mesos.TaskID{Value: new(fmt.Sprintf("%033d", launched))}, Command: &mesos.CommandInfo{}, Container: invalid,
				Resources: []*mesos.Resource{cluster.Scalar("cpus", 0.001), cluster.Scalar("mem", float64(1+i%16)/1000), cluster.Scalar("disk", 0.001)},
			}
		}
		offer := f.Offer(func(o *mesos.Offer) bool { return cluster.Amount(o, "cpus") >= 0.5 && cluster.Amount(o, "mem") >= 5 })
		if err := f.Accept(offer, tasks...); err != nil {
			t.Fatal(err)
		}
		last := f.AwaitStatus(tasks[batch-1].GetTaskId().GetValue(), "ends", func(*mesos.TaskStatus) bool { return true })
		full = last.GetSource() == mesos.TaskStatus_SOURCE_MASTER
	}
	grown := liveHeap(t, c, c.Address) - before
	if t.Logf("%d tasks take %d KiB", launched, grown>>10); grown > budget*5/4 {
		t.Errorf("that's far more than the budget of %d KiB", budget>>10)
	}
}
