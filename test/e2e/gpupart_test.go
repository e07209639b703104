//go:build linux

package e2e

import (
	"strings"
	"syscall"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/nvml"
)

func gpuHolder(id string) *mesos.TaskInfo {
	return cluster.Program(id, []string{"/bin/sleep", "100000"}, gpus(1), withTaskLabel(gpupart.SharedLabel, "true"))
}

func quarterOf(holder string, task *mesos.TaskInfo) *mesos.TaskInfo {
	withTaskLabel(gpupart.HolderLabel, holder)(task)
	withTaskLabel(gpupart.FractionLabel, "0.25")(task)
	return task
}

func mustLoseHolder(f *cluster.Framework, id, states string) {
	f.T.Helper()
	if s := f.End(id, states); !strings.Contains(s.GetMessage(), gpupart.HolderGone) {
		f.T.Errorf("%s ends with %v", id, s)
	}
}

// Any framework can share a GPU among its own tasks. Other frameworks' tasks can't get it, whatever their labels say.
func TestPartsOfGPU(t *testing.T) {
	t.Parallel()
	s, d := withGPUs(t, twoGPUs...)
	s.Allocator = quickOffers
	c := cluster.Start(t, s)
	a, f, other := c.Agents[0], gpuUser(t, c), gpuUser(t, c)
	other.StepAside()
	const show = "echo $NVIDIA_VISIBLE_DEVICES $MEZZO_GPU_FRACTION; "
	// The fake GPUs have no real driver behind them, so their device files can only be opened with O_PATH.
	useGPU := []string{"/usr/bin/python3", "-c", `import os, sys
os.set_inheritable(os.open(sys.argv[1], os.O_PATH), True)
os.execl("/bin/sleep", "/bin/sleep", "100000")`, d.Root + "/dev/nvidia0"}
	err := f.Accept(f.WholeOffer(4), quarterOf("holder", cluster.Program("user", useGPU)), gpuHolder("holder"))
	if err != nil {
		t.Fatal(err)
	}
	user := sleeping(t, f.Await("user", mesos.TaskState_TASK_RUNNING))[1].PID

	image := inImage(push(t, serveRegistry(t, nil)+"/plain:1", busybox(t, v1.Config{})))
	f.Launch(quarterOf("holder", cluster.Shell("plain", show+openAll(d))))
	f.Launch(quarterOf("holder", cluster.Shell("image", show+"nvidia-smi", image)))
	for id, want := range map[string]string{"plain": "GPU-aaaa 0.25\nusable\ndenied\n", "image": "GPU-aaaa 0.25\nthe driver works\n"} {
		f.End(id, "STARTING RUNNING FINISHED")
		if got := f.SandboxFile(a, id, "stdout"); got != want {
			t.Errorf("%s prints %q, want %q", id, got, want)
		}
	}
	executor := cluster.DefaultExecutor("group")
	executor.Labels = quarterOf("holder", &mesos.TaskInfo{}).GetLabels()
	f.LaunchGroup(executor, cluster.Shell("member", show+openAll(d)+"exec sleep 100000"))
	f.Await("member", mesos.TaskState_TASK_RUNNING)

	f.StepAside()
	other.StepBack()
	other.Run(cluster.Program("intruder", useGPU))
	intruder := sleeping(t, other.Await("intruder", mesos.TaskState_TASK_RUNNING))[1].PID
	other.Launch(quarterOf("holder", cluster.Shell("thief", "true")))
	d.Set(nvml.GPU{UUID: "GPU-aaaa", Computing: user, Drawing: intruder}, twoGPUs[1])
	other.End("intruder", "STARTING RUNNING FAILED")
	mustLoseHolder(other, "thief", "FAILED")
	d.Set(twoGPUs...)

	f.Kill("holder", 0)
	mustLoseHolder(f, "user", "STARTING RUNNING FAILED")
	mustLoseHolder(f, "member", "STARTING RUNNING FAILED")
	if got := f.SandboxFile(a, "group", "tasks/member/stdout"); got != "GPU-aaaa 0.25\nusable\ndenied\n" {
		t.Errorf("the task in the group prints %q", got)
	}
	mustOffer(other, 2)
	mustSee(other, a, "next", "GPU-aaaa")
}

// When the task that holds a GPU exits, the tasks that use fractions of that GPU must end too, even if the plugin or the
// agent misses the exit.
func TestGPUHolderEndsUnnoticed(t *testing.T) {
	t.Parallel()
	s, _ := withGPUs(t, twoGPUs[0])
	s.Allocator = quickOffers
	c := cluster.Start(t, s)
	a, f := c.Agents[0], gpuUser(t, c)
	kill := func(pid int) {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	for name, endHolder := range map[string]func(pid int){
		"plugin": func(pid int) {
			kill(descendants(t, a.PID(), cluster.Suite.Bin+"/isolator-gpu")[0].PID)
			kill(pid)
		},
		"agent": func(pid int) {
			a.Kill()
			kill(pid)
			c.Restart(a)
		},
	} {
		holder, part := "holder-"+name, "part-"+name
		if err := f.Accept(f.Offer(func(o *mesos.Offer) bool { return cluster.Amount(o, "gpus") == 1 }), gpuHolder(holder)); err != nil {
			t.Fatal(err)
		}
		f.Run(quarterOf(holder, cluster.Sleeper(part)))
		endHolder(sleeping(t, f.Await(holder, mesos.TaskState_TASK_RUNNING))[1].PID)
		mustLoseHolder(f, part, "STARTING RUNNING FAILED")
		mustOffer(f, 1)
		mustSee(f, a, "after-"+name, "GPU-aaaa")
	}
}
