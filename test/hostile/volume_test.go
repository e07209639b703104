//go:build linux

package hostile

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func hasReservedDisk(o *mesos.Offer) bool { return cluster.Amount(o, "disk") > 100 }

func mallorysVolume(id string, mb float64) *mesos.Resource {
	disk := cluster.Scalar("disk", mb)
	disk.Role = new("mallory")
	v := cluster.Volume(id, disk)
	v.Disk.Persistence.Principal, v.Disk.Volume.ContainerPath = new("mallory"), new("d")
	return v
}

// A volume keeps its data when it shrinks, so a tenant could fill the same space again and again.
func TestPoliciesDenyShrinking(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{Resources: "cpus:4;mem:2048;disk:100;disk(mallory):1000"})
	f, more := cluster.Subscribe(t, c, as(mallory)), cluster.Scalar("disk", 500)
	more.Role = new("mallory")
	small, large := mallorysVolume("full", 500), mallorysVolume("full", 1000)
	ends := f.Operate(f.Offer(hasReservedDisk), cluster.Create(small), cluster.GrowVolume(small, more))
	if ends[1].GetState() != mesos.OperationState_OPERATION_FINISHED {
		t.Fatalf("GROW_VOLUME ends with %v", ends[1])
	}
	s := f.Operate(f.Offer(hasReservedDisk), cluster.ShrinkVolume(large, 999))[0]
	if s.GetState() != mesos.OperationState_OPERATION_ERROR || !strings.Contains(s.GetMessage(), "may not shrink") {
		t.Errorf("SHRINK_VOLUME ends with %v", s)
	}
}

// A role is offered the volumes of the roles above it, and those may be another team's.
func TestVolumeOfTheRoleAbove(t *testing.T) {
	t.Parallel()
	c := configure(t, cluster.Site{Resources: "cpus:4;mem:2048;disk:100;disk(mallory):1000"})
	cluster.Write(t, c.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {
		"mallory": {"roles": ["mallory"], "users": ["nobody"]}, "shop": {"roles": ["mallory/shop"], "users": ["nobody"]}}}`)
	c.Start()
	inRole := func(role string) cluster.Option { return cluster.With(func(f *mesos.FrameworkInfo) { f.Role = &role }) }
	old, owner := mallorysVolume("data", 500), cluster.Subscribe(t, c, as(mallory))
	owner.MustOperate(owner.Offer(hasReservedDisk), cluster.Create(old))
	owner.StepAside()
	refined := cluster.Edited(old, func(r *mesos.Resource) {
		r.Role, r.Reservations = nil, []*mesos.Resource_ReservationInfo{{Type: mesos.Resource_ReservationInfo_STATIC.Enum(), Role: r.Role}}
	})

	f, executor := cluster.Subscribe(t, c, as(shop), inRole("mallory/shop")), cluster.CustomExecutor("x", "true")
	executor.Resources = append(executor.Resources, old)
	for id, use := range map[string]cluster.Change{
		"old": cluster.Using(old), "refined": cluster.Using(refined),
		"executor": func(task *mesos.TaskInfo) { task.Command, task.Executor = nil, executor },
	} {
		f.Begin(f.Offer(hasReservedDisk), cluster.Launch(cluster.Shell(id, "true", use)))
		if last := f.End(id, "ERROR"); !strings.Contains(last.GetMessage(), "volume_roles") {
			t.Errorf("%s: %s", id, last.GetMessage())
		}
	}
	f.StepAside()

	own := cluster.Subscribe(t, c, as(mallory), inRole("mallory/sub"))
	own.Begin(own.Offer(hasReservedDisk), cluster.Launch(cluster.Shell("own", "touch d/file", cluster.Using(old))))
	own.End("own", "STARTING RUNNING FINISHED")
}

// Every offer and every role repeats the shared volumes, so a few hundred volumes can turn into tens of thousands of copies.
func TestSharedVolumesInManyRoles(t *testing.T) {
	const volumes, roles, volumesOfTask = 200, 100, 64
	c := start(t, cluster.Site{Master: smallQuota, Resources: "cpus:4;mem:2048;disk:2000;cpus(mallory):60;mem(mallory):20000;disk(mallory):1000"})
	b := newBystander(t, c)
	sharing := cluster.Capable(mesos.FrameworkInfo_Capability_SHARED_RESOURCES)
	var shared []*mesos.Resource
	for i := range volumes {
		v := mallorysVolume(fmt.Sprint("v", i), 1)
		v.Shared, v.Disk.Volume.ContainerPath = &mesos.Resource_SharedInfo{}, v.Disk.Persistence.Id
		shared = append(shared, v)
	}
	whole := func(o *mesos.Offer) bool { return cluster.Amount(o, "cpus") > 4 }
	creator := cluster.Subscribe(t, c, as(mallory), sharing)
	creator.MustOperate(creator.Offer(whole), cluster.Create(shared...))
	creator.StepAside()

	f := cluster.Subscribe(t, c, as(mallory), sharing, cluster.Speaking(cluster.Protobuf), withSubroles(roles))
	var running []string
	b.endures(func() {
		for i := range roles { // the allocator offers to the roles that have nothing yet
			id, first := fmt.Sprint("t", i), i%(volumes-volumesOfTask)
			task := cluster.Shell(id, "exec sleep 1000", mallorysShare, cluster.Using(shared[first:first+volumesOfTask]...))
			if err := f.Accept(f.Offer(whole), task); err != nil {
				t.Error(err)
			}
		}
		for i := range roles {
			id := fmt.Sprint("t", i)
			s := f.AwaitStatus(id, "runs or fails", func(s *mesos.TaskStatus) bool { return s.GetState() != mesos.TaskState_TASK_STARTING })
			if s.GetState() == mesos.TaskState_TASK_RUNNING {
				running = append(running, id)
			} else if !strings.Contains(s.GetMessage(), "too many reservations and volumes") {
				t.Errorf("%s is %s: %s", id, s.GetState(), s.GetMessage())
			}
		}
	})
	if len(running) == 0 || len(running) == roles {
		t.Errorf("%d of %d tasks run; the master should refuse some", len(running), roles)
	}
	b.endures(func() {
		for _, id := range running { // each frees resources for another offer, which mallory holds
			f.Kill(id, 0)
			f.Await(id, mesos.TaskState_TASK_KILLED)
		}
		var all sync.WaitGroup
		for _, path := range slices.Repeat([]string{"state", "frameworks", "slaves", "roles"}, 2) {
			all.Go(func() { readAll(t, "http://"+c.Address+"/"+path, "identity") })
		}
		all.Wait()
		f.StepAside()
	})
}

// withSubroles replaces a framework's role with n roles below it.
func withSubroles(n int) cluster.Option {
	return func(f *cluster.Framework) {
		for i := range n {
			f.Info.Roles = append(f.Info.Roles, fmt.Sprint(f.Info.GetRole(), "/", i))
		}
		f.Info.Role = nil
		cluster.Capable(mesos.FrameworkInfo_Capability_MULTI_ROLE)(f)
	}
}

// mallorysShare makes a task use resources that are reserved for mallory.
func mallorysShare(t *mesos.TaskInfo) {
	for _, r := range t.GetResources() {
		r.Role = new("mallory")
	}
}
