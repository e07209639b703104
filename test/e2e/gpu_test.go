//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/nvml"
)

// twoGPUs are the GPUs of most tests.
var twoGPUs = []nvml.GPU{{UUID: "GPU-aaaa", Minor: 0}, {UUID: "GPU-bbbb", Minor: 1, Utilization: 75, Used: 1024}}

// withGPUs is a site whose agent has these GPUs.
func withGPUs(t *testing.T, gpus ...nvml.GPU) (cluster.Site, *nvml.Driver) {
	t.Helper()
	d := nvml.Install(t, gpus...)
	return cluster.Site{Isolators: func(c *cluster.Cluster) string { return gpuPlugin(c, d, "") }}, d
}

func gpuPlugin(c *cluster.Cluster, d *nvml.Driver, more string) string {
	return c.Plugin("isolator", "gpu", fmt.Sprintf("config {\n    driver_root = %q\n    %s\n  }", d.Root, more))
}

func gpuUser(t *testing.T, c *cluster.Cluster) *cluster.Framework {
	t.Helper()
	return cluster.Subscribe(t, c, cluster.Capable(mesos.FrameworkInfo_Capability_GPU_RESOURCES))
}

func gpus(n float64) cluster.Change {
	return cluster.Resources(cluster.Scalar("cpus", 0.1), cluster.Scalar("mem", 32), cluster.Scalar("gpus", n))
}

// openAll is a line of shell that tries to open each GPU. The stand-in's GPUs have no driver, so those that the task may use fail
// with another error than the others.
func openAll(d *nvml.Driver) string {
	return fmt.Sprintf(`for g in %s/dev/nvidia[0-9]; do case $(cat $g 2>&1) in *"not permitted"*) echo denied;; *"No such device"*) echo usable;; *) cat $g;; esac; done; `, d.Root)
}

// mustOffer waits until the framework's offers have this many GPUs together. It returns others, since a GPU without any CPU or
// memory isn't offered.
func mustOffer(f *cluster.Framework, n float64) {
	f.T.Helper()
	cluster.Eventually(f.T, fmt.Sprintf("%g GPUs are offered", n), func() error {
		offers, sum := f.Offers(), 0.0
		for _, o := range offers {
			sum += cluster.Amount(o, "gpus")
		}
		if len(offers) == 0 || sum != n {
			for o := f.TakeOffer(nil); o != nil; o = f.TakeOffer(nil) {
				f.Decline(o, 0)
			}
			return fmt.Errorf("%d offers have %g GPUs", len(offers), sum)
		}
		return nil
	})
}

// mustSee runs a task with one GPU, and checks which one it gets.
func mustSee(f *cluster.Framework, a *cluster.Agent, id, want string) {
	f.T.Helper()
	if err := f.Accept(f.Offer(func(o *mesos.Offer) bool { return cluster.Amount(o, "gpus") >= 1 }), cluster.Shell(id, "echo $NVIDIA_VISIBLE_DEVICES", gpus(1))); err != nil {
		f.T.Fatal(err)
	}
	f.End(id, "STARTING RUNNING FINISHED")
	if got := f.SandboxFile(a, id, "stdout"); got != want+"\n" {
		f.T.Errorf("%s got GPU %q, want %s", id, got, want)
	}
}

// Each task gets GPUs of its own, and can't use the others.
func TestGPUs(t *testing.T) {
	t.Parallel()
	s, d := withGPUs(t, twoGPUs...)
	c := cluster.Start(t, s)
	a, f := c.Agents[0], gpuUser(t, c)
	mustOffer(f, 2)
	g := newGate(t)
	show := openAll(d) + "echo $NVIDIA_VISIBLE_DEVICES; "
	f.Run(cluster.Shell("first", show+g.wait(), gpus(1), cluster.User("nobody")))
	f.Await("first", mesos.TaskState_TASK_RUNNING)
	f.Run(cluster.Shell("second", show+g.wait(), gpus(1)))
	f.Await("second", mesos.TaskState_TASK_RUNNING)
	f.Launch(cluster.Shell("none", show))
	f.End("none", "STARTING RUNNING FINISHED")
	if r := c.Mezzo("agents"); !strings.Contains(r.Stdout, "2/2") {
		t.Errorf("mezzo agents doesn't show 2 of 2 GPUs: %s", r)
	}
	checkGPUUsage(t, a)
	g.open(t)
	for id, want := range map[string]string{
		"first": "usable\ndenied\nGPU-aaaa\n", "second": "denied\nusable\nGPU-bbbb\n", "none": "denied\ndenied\n\n",
	} {
		f.End(id, "STARTING RUNNING FINISHED")
		if got := f.SandboxFile(a, id, "stdout"); got != want {
			t.Errorf("%s prints %q, want %q", id, got, want)
		}
	}
	if err := f.Accept(f.WholeOffer(4), cluster.Shell("both", show, gpus(2))); err != nil { // they were given back
		t.Fatal(err)
	}
	f.End("both", "STARTING RUNNING FINISHED")
	if got := f.SandboxFile(a, "both", "stdout"); got != "usable\nusable\nGPU-aaaa,GPU-bbbb\n" {
		t.Errorf("with both GPUs, the task prints %q", got)
	}
	f.Launch(cluster.Shell("half", "true", gpus(0.5)))
	if s := f.End("half", "ERROR"); !strings.Contains(s.GetMessage(), "'gpus' resource must be an unsigned integer") {
		t.Errorf("half a GPU: %q", s.GetMessage())
	}
	f.StepAside()
	if r := c.Mezzo("run", "--gpus", "1", "--", "echo on $NVIDIA_VISIBLE_DEVICES"); r.Status != 0 || r.Stdout != "on GPU-aaaa\n" {
		t.Errorf("mezzo run --gpus 1: %s", r)
	}
}

// The tasks of a group share its GPUs, and can't use those of other groups.
func TestGPUsInTaskGroups(t *testing.T) {
	t.Parallel()
	s, d := withGPUs(t, twoGPUs...)
	s.Allocator = quickOffers
	c := cluster.Start(t, s)
	f, g := gpuUser(t, c), newGate(t)
	mustOffer(f, 2)
	show := openAll(d) + "echo $NVIDIA_VISIBLE_DEVICES; " + g.wait()
	f.LaunchGroup(cluster.DefaultExecutor("one"), cluster.Shell("asks", show, gpus(1)))
	f.Await("asks", mesos.TaskState_TASK_RUNNING)
	e := cluster.DefaultExecutor("two")
	e.Resources = append(e.Resources, cluster.Scalar("gpus", 1))
	f.LaunchGroup(e, cluster.Shell("inherits", show), cluster.Shell("shares", show))
	f.Await("inherits", mesos.TaskState_TASK_RUNNING)
	g.open(t)
	for id, want := range map[string]string{
		"asks": "usable\ndenied\nGPU-aaaa\n", "inherits": "denied\nusable\nGPU-bbbb\n", "shares": "denied\nusable\nGPU-bbbb\n",
	} {
		executor := f.End(id, "STARTING RUNNING FINISHED").GetExecutorId().GetValue()
		if got := f.SandboxFile(c.Agents[0], executor, "tasks/"+id+"/stdout"); got != want {
			t.Errorf("%s prints %q, want %q", id, got, want)
		}
	}
	mustOffer(f, 2)
}

// An executor can't give back the GPU of a task that has ended. The GPU's next task must not fail because of that.
func TestGPUOfEndedTask(t *testing.T) {
	t.Parallel()
	s, _ := withGPUs(t, twoGPUs[0])
	s.Allocator, s.Agent = quickOffers, `executor_shutdown_grace_period = "2s"`
	c := cluster.Start(t, s)
	f := gpuUser(t, c)
	f.LaunchIn(cluster.CustomExecutor("stays", filepath.Join(cluster.Suite.Bin, "executor")+" & exec sleep 100000"), cluster.Shell("first", "true", gpus(1)))
	f.End("first", "RUNNING FINISHED")
	mustOffer(f, 1)
	mustSee(f, c.Agents[0], "next", "GPU-aaaa")
}

// checkGPUUsage looks at what the agent says about two containers with a GPU each.
func checkGPUUsage(t *testing.T, a *cluster.Agent) {
	t.Helper()
	var all []struct {
		Executor string `json:"executor_id"`
		GPUs     []struct {
			ID          string  `json:"id"`
			Utilization float64 `json:"utilization"`
			Used        int64   `json:"mem_used_bytes"`
			Total       int64   `json:"mem_total_bytes"`
		} `json:"gpus"`
	}
	if err := cluster.GetJSON(a.Address, "/monitor/statistics", &all); err != nil {
		t.Fatal(err)
	}
	for _, c := range all {
		if c.Executor == "second" && len(c.GPUs) == 1 && c.GPUs[0].ID == "GPU-bbbb" && c.GPUs[0].Utilization == 0.75 && c.GPUs[0].Used == 1<<30 && c.GPUs[0].Total > 0 {
			return
		}
	}
	t.Errorf("/monitor/statistics has %+v", all)
}

// Tasks keep their GPUs when the plugin and the agent are killed.
func TestGPUsAfterRestarts(t *testing.T) {
	t.Parallel()
	s, d := withGPUs(t, twoGPUs...)
	c := cluster.Start(t, s)
	a, f, g := c.Agents[0], gpuUser(t, c), newGate(t)
	f.Run(cluster.Shell("holder", g.wait()+openAll(d), gpus(1)))
	f.Await("holder", mesos.TaskState_TASK_RUNNING)
	plugin := descendants(t, a.PID(), cluster.Suite.Bin+"/isolator-gpu")
	if len(plugin) != 1 {
		t.Fatalf("the agent's GPU plugins are %v", plugin)
	}
	if err := syscall.Kill(plugin[0].PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	mustSee(f, a, "after-plugin", "GPU-bbbb")
	a.Kill()
	d.Set(twoGPUs[0]) // the other one falls off the bus
	c.Restart(a)
	mustOffer(f, 0)
	if err := healthy(a.Address); err == nil || !strings.Contains(err.Error(), "GPU-bbbb has disappeared") {
		t.Errorf("/health doesn't say which GPU is missing: %v", err)
	}
	a.Kill()
	d.Set(twoGPUs...)
	c.Restart(a)
	mustSee(f, a, "after-agent", "GPU-bbbb")
	g.open(t)
	f.End("holder", "STARTING RUNNING FINISHED")
	if got := f.SandboxFile(a, "holder", "stdout"); got != "usable\ndenied\n" {
		t.Errorf("after the restarts, the task's GPUs are %q", got)
	}
}

// A GPU that fails shrinks the agent until it works again. Its task ends, and other tasks aren't given it.
func TestBrokenGPU(t *testing.T) {
	t.Parallel()
	s, d := withGPUs(t, twoGPUs...)
	c := cluster.Start(t, s)
	a, f := c.Agents[0], gpuUser(t, c)
	mustOffer(f, 2)
	for _, condition := range []string{"lost", "reset"} {
		id, g := "on-"+condition, newGate(t)
		if err := f.Accept(f.WholeOffer(4), cluster.Shell(id, g.wait()+"exit 1", gpus(1))); err != nil {
			t.Fatal(err)
		}
		f.Await(id, mesos.TaskState_TASK_RUNNING)
		d.Set(nvml.GPU{UUID: "GPU-aaaa", Condition: condition}, twoGPUs[1])
		if condition == "lost" {
			g.open(t) // the program crashes before the plugin's next check
		}
		if s := f.End(id, "STARTING RUNNING FAILED"); !strings.HasPrefix(s.GetMessage(), gpupart.GPUFailed+"GPU-aaaa: ") {
			t.Errorf("%s has ended with %v", id, s)
		}
		mustOffer(f, 1)
		mustSee(f, a, "with-"+condition, "GPU-bbbb")
		d.Set(twoGPUs...)
		mustOffer(f, 2)
	}
	if out := a.Output(); !strings.Contains(out, "GPU is lost") || !strings.Contains(out, "must be reset") {
		t.Error("the agent's log doesn't say what is wrong with the GPU")
	}
}

// A task can pass an open GPU to another task. That one is killed if it uses the GPU, and nobody gets a GPU that is still in use.
func TestGPUsInUse(t *testing.T) {
	t.Parallel()
	s, d := withGPUs(t, twoGPUs...)
	s.Allocator = quickOffers
	c := cluster.Start(t, s)
	a, f := c.Agents[0], gpuUser(t, c)
	pids := map[string]int{}
	// The stand-in's GPUs can only be opened with O_PATH.
	holder := []string{"/usr/bin/python3", "-c", `import os, sys
os.set_inheritable(os.open(sys.argv[1], os.O_PATH), True)
os.execl("/bin/sleep", "/bin/sleep", "100000")`, d.Root + "/dev/nvidia0"}
	for _, task := range []*mesos.TaskInfo{
		cluster.Program("owner", []string{"/bin/sleep", "100000"}, gpus(1)),
		cluster.Program("early", holder), cluster.Program("late", holder),
	} {
		id := task.GetTaskId().GetValue()
		f.Run(task)
		pids[id] = sleeping(t, f.Await(id, mesos.TaskState_TASK_RUNNING))[1].PID
	}
	owned := nvml.GPU{UUID: "GPU-aaaa", Computing: pids["owner"], Drawing: pids["early"]}
	d.Set(owned, nvml.GPU{UUID: "GPU-bbbb", Minor: 1, Computing: os.Getpid()})
	f.End("early", "STARTING RUNNING FAILED")
	mustOffer(f, 0)
	a.Kill()
	c.Restart(a)
	owned.Drawing = pids["late"]
	d.Set(owned, nvml.GPU{UUID: "GPU-bbbb", Minor: 1, Drawing: os.Getpid()}) // like a desktop
	f.End("late", "STARTING RUNNING FAILED")
	mustOffer(f, 1)
	f.Kill("owner", -1)
	f.End("owner", "STARTING RUNNING KILLED")
}

// Without isolator-cgroups, tasks could use each other's GPUs.
func TestGPUsNeedCgroups(t *testing.T) {
	t.Parallel()
	s, _ := withGPUs(t, twoGPUs...)
	s.Isolator = "config {\n    limit_devices = false\n  }"
	f := gpuUser(t, cluster.Start(t, s))
	f.Launch(cluster.Shell("unsafe", "true", gpus(1)))
	if s := f.End("unsafe", "FAILED"); !strings.Contains(s.GetMessage(), `needs the plugin "cgroups"`) {
		t.Errorf("the message is %q", s.GetMessage())
	}
}

// Operators choose GPUs by UUID or index, and learn about names that don't exist.
func TestChosenGPUs(t *testing.T) {
	t.Parallel()
	d := nvml.Install(t, twoGPUs...)
	s := cluster.Site{Isolators: func(c *cluster.Cluster) string { return gpuPlugin(c, d, `devices = ["1"]`) }}
	c := cluster.Start(t, s)
	a, f := c.Agents[0], gpuUser(t, c)
	mustOffer(f, 1)
	mustSee(f, a, "task", "GPU-bbbb")
	config, err := os.ReadFile(a.Config)
	if err != nil {
		t.Fatal(err)
	}
	for replacement, want := range map[string]string{
		`devices = ["GPU-cccc"]`:     "this machine has no GPU GPU-cccc",
		`driver_root = "/no/driver"`: "libnvidia-ml.so.1",
	} {
		text := strings.Replace(string(config), `devices = ["1"]`, replacement, 1)
		if strings.HasPrefix(replacement, "driver") {
			text = strings.Replace(text, fmt.Sprintf("driver_root = %q", d.Root), "", 1)
		}
		bad := cluster.Write(t, t.TempDir(), "agent.hcl", text)
		if r := cluster.Command(t, "mezzo", "config", "validate", bad); r.Status == 0 || !strings.Contains(r.Stderr+r.Stdout, want) || !strings.Contains(r.Stderr+r.Stdout, filepath.Base(bad)) {
			t.Errorf("%s: want %q: %s", replacement, want, r)
		}
	}
}

// Images that were made for nvidia-docker run unmodified: they find the driver's files, and only their own GPU.
func TestGPUsInImages(t *testing.T) {
	t.Parallel()
	s, _ := withGPUs(t, twoGPUs...)
	c := cluster.Start(t, s)
	a, f, host := c.Agents[0], gpuUser(t, c), serveRegistry(t, nil)
	forGPUs := push(t, host+"/cuda:1", busybox(t, v1.Config{Env: []string{"NVIDIA_VISIBLE_DEVICES=all", "LD_LIBRARY_PATH=/app"}}))
	other := push(t, host+"/other:1", busybox(t, v1.Config{}))
	const show = `nvidia-smi; ls /usr/local/nvidia/lib64; echo $LD_LIBRARY_PATH; cd /dev; echo nvidia*; cat nvidia1 2>&1`
	for id, one := range map[string]struct {
		task *mesos.TaskInfo
		want string
	}{
		"with": {cluster.Shell("with", show, gpus(1), inImage(forGPUs)), `the driver works
libcuda.so
libcuda.so.1
libcuda.so.999.1
libnvidia-ml.so.1
libnvidia-ml.so.999.1
/usr/local/nvidia/lib64:/app
nvidia-uvm nvidia-uvm-tools nvidia0 nvidiactl
cat: can't open 'nvidia1': No such file or directory
`},
		"any":     {cluster.Shell("any", "nvidia-smi", gpus(1), inImage(other)), "the driver works\n"},
		"without": {cluster.Shell("without", "cd /dev; echo nvidia*; ls /usr/local/nvidia 2>&1", inImage(other)), "nvidia*\nls: /usr/local/nvidia: No such file or directory\n"},
	} {
		if err := f.Accept(f.WholeOffer(4), one.task); err != nil {
			t.Fatal(err)
		}
		f.AwaitStatus(id, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
		if got := f.SandboxFile(a, id, "stdout"); got != one.want {
			t.Errorf("%s a GPU, the task prints\n%s\nwant\n%s\n%s\n%s", id, got, one.want, f.SandboxFile(a, id, "stderr"), f.Latest(id))
		}
	}
}

// Each part of a divided GPU counts as one of the agent's gpus, and a task can use only its own. The test covers a part of /proc, so it
// runs alone.
func TestMIG(t *testing.T) {
	divided := nvml.GPU{UUID: "GPU-aaaa", MIG: []string{"MIG-first", "MIG-second"}}
	s, d := withGPUs(t, divided)
	nvml.DivideGPUs(t, d, divided)
	c := cluster.Start(t, s)
	a, f, g := c.Agents[0], gpuUser(t, c), newGate(t)
	mustOffer(f, 2)
	show := "echo $NVIDIA_VISIBLE_DEVICES; " + openAll(d) + strings.Replace(openAll(d), "nvidia[0-9]", "nvidia-caps/*", 1)
	for _, id := range []string{"first", "second"} {
		f.Run(cluster.Shell(id, show+g.wait(), gpus(1)))
		f.Await(id, mesos.TaskState_TASK_RUNNING)
	}
	g.open(t)
	for id, want := range map[string]string{ // the GPU's device file, and two for each part
		"first": "MIG-first\nusable\nusable\nusable\ndenied\ndenied\n", "second": "MIG-second\nusable\ndenied\ndenied\nusable\nusable\n",
	} {
		f.End(id, "STARTING RUNNING FINISHED")
		if got := f.SandboxFile(a, id, "stdout"); got != want {
			t.Errorf("%s prints %q, want %q", id, got, want)
		}
	}
}
