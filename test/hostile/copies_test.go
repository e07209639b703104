//go:build linux

package hostile

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// unequalCopies returns n copies of a disk. Only the first has a path.
func unequalCopies(n, pathLength int) []*mesos.Resource {
	disk := cluster.Scalar("disk", 1)
	disk.Disk = &mesos.Resource_DiskInfo{Source: &mesos.Resource_DiskInfo_Source{Type: mesos.Resource_DiskInfo_Source_MOUNT.Enum()}}
	all := slices.Repeat([]*mesos.Resource{disk}, n)
	all[0] = cluster.Edited(disk, func(r *mesos.Resource) {
		r.Disk.Volume = &mesos.Volume{Mode: mesos.Volume_RW.Enum(), ContainerPath: new(strings.Repeat("p", pathLength))}
	})
	return all
}

// All copies of a disk get the path of the first, so a short call could grow a thousandfold in an error or in a message to a plugin.
func TestUnequalCopiesOfDisk(t *testing.T) {
	op := cluster.Reserve(cluster.Disk(1, "mallory"))
	op.Reserve.Source = unequalCopies(950, 128<<10)
	for name, attack := range map[string]func(*cluster.Cluster, *cluster.Framework){
		"ACCEPT": func(_ *cluster.Cluster, f *cluster.Framework) { f.Operate(f.Offer(nil), op) },
		"RESERVE_RESOURCES": func(c *cluster.Cluster, f *cluster.Framework) {
			body, _ := proto.Marshal(&operator.Call{Type: operator.Call_RESERVE_RESOURCES.Enum(), ReserveResources: &operator.Call_ReserveResources{
				AgentId: f.Offer(nil).GetAgentId(), Source: op.Reserve.Source, Resources: op.Reserve.Resources,
			}})
			if r := cluster.Ask(f.T, http.MethodPost, c.Address, "/api/v1", cluster.Protobuf.Media, body, mallory.Header()...); r.Status != http.StatusBadRequest {
				f.T.Errorf("got %d %.200s", r.Status, r.Body)
			}
		},
		"hook": func(_ *cluster.Cluster, f *cluster.Framework) {
			f.T.Log("ACCEPT:", f.Accept(f.Offer(nil), cluster.Shell("copies", "true", cluster.Using(unequalCopies(2000, 128<<10)...))))
		},
		"REQUEST": func(_ *cluster.Cluster, f *cluster.Framework) {
			requests := []*mesos.Request{{Resources: unequalCopies(1000, 32<<10)}}
			f.MustSend(&scheduler.Call{Type: scheduler.Call_REQUEST.Enum(), Request: &scheduler.Call_Request{Requests: requests}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := configure(t, cluster.Site{})
			cluster.Write(t, c.Dir, "master.hcl", c.MasterConfig()+c.Plugin("hook", "site", `config { task_labels = { site = "here" } }`))
			c.Start()
			b := newBystander(t, c)
			f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
			b.endures(func() { attack(c, f) })
			f.Teardown()
			b.getsOffers()
			if strings.Contains(c.Master.Output(), "allocator stream ended") {
				t.Error("the allocator was disconnected")
			}
		})
	}
}

// Each task of a group gets a copy of the executor, after the master has added the role to each of its resources. That could take long,
// and make the launch too large for the agent.
func TestCopiesOfExecutor(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{Resources: "cpus:4;mem:2048;disk:2000;disk(mallory):1000"})
	long := strings.Repeat("x", 240)
	f := cluster.Subscribe(t, c, inRole(mallory, "mallory/"+long), cluster.Capable(mesos.FrameworkInfo_Capability_SHARED_RESOURCES))
	v := mallorysVolume("v", 1)
	v.Shared = &mesos.Resource_SharedInfo{}
	f.MustOperate(f.Roomy(), cluster.Create(v))

	volumes, labels := cluster.CustomExecutor("volumes", "true"), cluster.CustomExecutor("labels", "true")
	volumes.Resources = append(volumes.Resources, slices.Repeat([]*mesos.Resource{v}, 195)...)
	labels.Labels = &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("")}}, 1100)}
	for _, e := range []*mesos.ExecutorInfo{volumes, labels} {
		var tasks []*mesos.TaskInfo
		for i := range 40 {
			tasks = append(tasks, cluster.Shell(fmt.Sprint(e.GetExecutorId().GetValue(), i), "true", cluster.Resources(cluster.Scalar("cpus", 0.01))))
		}
		f.LaunchGroup(e, tasks...)
		if s := f.End(tasks[0].GetTaskId().GetValue(), "ERROR"); !strings.Contains(s.GetMessage(), "copy of the executor") {
			t.Error(s.GetMessage())
		}
	}
}
