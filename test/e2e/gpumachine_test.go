//go:build linux

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/nvml"
)

// mustBlame waits until an agent's health names a cause.
func mustBlame(t *testing.T, a *cluster.Agent, cause string) {
	t.Helper()
	cluster.Eventually(t, "/health says "+cause, func() error {
		if err := healthy(a.Address); err == nil || !strings.Contains(err.Error(), cause) {
			return fmt.Errorf("it says %v", err) //nolint:errorlint // it can be nil
		}
		return nil
	})
}

// mustPrintWithGPU runs a task with one GPU, and checks its output.
func mustPrintWithGPU(f *cluster.Framework, a *cluster.Agent, id, script, want string, changes ...cluster.Change) {
	f.T.Helper()
	task := cluster.Shell(id, script, append(changes, gpus(1))...)
	if err := f.Accept(f.Offer(func(o *mesos.Offer) bool { return cluster.Amount(o, "gpus") >= 1 }), task); err != nil {
		f.T.Fatal(err)
	}
	f.AwaitStatus(id, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
	if got := f.SandboxFile(a, id, "stdout"); got != want {
		f.T.Errorf("%s prints %q, want %q\n%s\n%s", id, got, want, f.SandboxFile(a, id, "stderr"), f.Latest(id))
	}
}

// After a boot, a GPU's device files are missing. The GPU isn't offered until they have been created.
func TestGPUsAfterBoot(t *testing.T) {
	t.Parallel()
	s, d := withGPUs(t, twoGPUs[0])
	s.Allocator = quickOffers
	d.Boot()
	if err := os.Remove(d.Root + "/dev/nvidia0"); err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, s)
	a, f := c.Agents[0], gpuUser(t, c)
	mustBlame(t, a, "nvidia-modprobe -u -c 0` failed: the program isn't installed")
	for _, step := range [][2]string{{"garbage", "failed: exit status 1"}, {"lies", "didn't make it"}} {
		d.Modprobe(step[0])
		mustBlame(t, a, step[1])
		mustOffer(f, 0)
	}
	d.Modprobe("works")
	mustOffer(f, 1)
	mustPrintWithGPU(f, a, "task", strings.Replace(openAll(d), "nvidia[0-9]", "nvidia*", 1), strings.Repeat("usable\n", 4), cluster.User("nobody"))
}

// The agent starts although nvidia-modprobe hangs.
func TestHungModprobe(t *testing.T) {
	t.Parallel()
	s, d := withGPUs(t, twoGPUs...)
	s.Allocator = quickOffers
	d.Boot()
	d.Modprobe("hangs")
	c := cluster.Start(t, s)
	mustBlame(t, c.Agents[0], "failed: it didn't finish in 10s")
	mustOffer(gpuUser(t, c), 0)
}

// A GPU without its own memory is usable. A GPU that needs a reboot isn't.
func TestUnusualGPUs(t *testing.T) {
	t.Parallel()
	s, _ := withGPUs(t, nvml.GPU{UUID: "GPU-aaaa", Condition: "reboot"}, nvml.GPU{UUID: "GPU-bbbb", Minor: 1, Condition: "shared"})
	c := cluster.Start(t, s)
	a, f := c.Agents[0], gpuUser(t, c)
	mustOffer(f, 1)
	mustSee(f, a, "task", "GPU-bbbb")
	mustBlame(t, a, "GPU-aaaa: the whole system must be restarted")
}

// An upgrade replaces the libraries first, and the kernel module later. In between, no GPU is offered, but the agent works.
func TestGPUDriverUpgrade(t *testing.T) {
	t.Parallel()
	s, d := withGPUs(t, twoGPUs...)
	s.Allocator = quickOffers
	d.Modprobe("works")
	c := cluster.Start(t, s)
	a, f, g := c.Agents[0], gpuUser(t, c), newGate(t)
	image := inImage(push(t, serveRegistry(t, nil)+"/cuda:1", busybox(t, v1.Config{Env: []string{"NVIDIA_VISIBLE_DEVICES=all"}})))
	const show = "cd /usr/local/nvidia/lib64; echo libcuda.so.9* $(busybox stat -c %t /dev/nvidia-uvm)"
	f.Run(cluster.Shell("holder", g.wait(), gpus(1)))
	f.Await("holder", mesos.TaskState_TASK_RUNNING)
	mustPrintWithGPU(f, a, "before", show, "libcuda.so.999.1 c3\n", image)

	d.Upgrade("999.2")
	mustBlame(t, a, "libnvidia-ml.so.999.2: reboot the machine")
	mustOffer(f, 0)
	if got := f.Output(a, "without", "echo no GPU needed", image); got != "no GPU needed\n" {
		t.Errorf("a task without GPUs prints %q", got)
	}
	d.Reload()
	mustOffer(f, 1)
	cluster.Eventually(t, "the agent is healthy", func() error { return healthy(a.Address) })
	mustPrintWithGPU(f, a, "after", show, "libcuda.so.999.2 1ff\n", image)

	a.Kill()
	d.Upgrade("999.3")
	c.Restart(a)
	mustBlame(t, a, "libnvidia-ml.so.999.3: reboot the machine")
	g.open(t)
	f.End("holder", "STARTING RUNNING FINISHED")
	mustOffer(f, 0)
}

// The kernel module loads after the agent has started.
func TestGPUDriverIsLate(t *testing.T) {
	t.Parallel()
	s, d := withGPUs(t, twoGPUs...)
	s.Allocator = quickOffers
	d.Modprobe("works")
	c := cluster.Start(t, s)
	a, f := c.Agents[0], gpuUser(t, c)
	mustOffer(f, 2)
	a.Kill()
	if err := os.Remove(d.Root + "/proc/driver/nvidia/version"); err != nil {
		t.Fatal(err)
	}
	c.Restart(a)
	mustBlame(t, a, "start NVIDIA's driver")
	mustOffer(f, 0)
	d.Reload()
	mustOffer(f, 2)
	mustPrintWithGPU(f, a, "task", "echo $NVIDIA_VISIBLE_DEVICES | cut -c-4", "GPU-\n")
}

// New MIG devices have no device files. The test mounts over part of /proc, so it can't run in parallel.
func TestMIGRepartitioned(t *testing.T) {
	whole, divided := nvml.GPU{UUID: "GPU-aaaa"}, nvml.GPU{UUID: "GPU-bbbb", Minor: 1, MIG: []string{"MIG-old"}}
	s, d := withGPUs(t, whole, divided)
	s.Allocator = quickOffers
	nvml.DivideGPUs(t, d, whole, divided)
	c := cluster.Start(t, s)
	a, f := c.Agents[0], gpuUser(t, c)
	mustOffer(f, 2)
	if err := os.RemoveAll(d.Root + "/dev/nvidia-caps"); err != nil {
		t.Fatal(err)
	}
	whole.MIG, divided.MIG = []string{"MIG-first"}, []string{"MIG-second"}
	d.Repartition(whole, divided)
	mustBlame(t, a, "GPU-aaaa: it was divided into MIG devices: restart the agent")
	mustBlame(t, a, "MIG-old: it no longer exists: restart the agent")
	a.Kill()
	c.Restart(a)
	mustBlame(t, a, "nvidia-modprobe -f /proc/driver/nvidia/capabilities/gpu1/mig/gi1/access` failed")
	mustOffer(f, 0)
	d.Modprobe("works")
	mustOffer(f, 2)
	mustPrintWithGPU(f, a, "task", "echo $NVIDIA_VISIBLE_DEVICES; "+strings.Replace(openAll(d), "nvidia[0-9]", "nvidia-caps/*", 1),
		"MIG-first\nusable\nusable\ndenied\ndenied\n")
	a.Kill()
	d.Repartition(whole)
	c.Restart(a)
	mustOffer(f, 1)
	mustBlame(t, a, "MIG-second has disappeared (to go on with fewer")
}

// cudaProgram returns /bin/cuda and the machine's loader and C library. The program prints the folder it loaded libcuda.so.1 from.
func cudaProgram(t *testing.T) []file {
	t.Helper()
	program := filepath.Join(t.TempDir(), "cuda")
	cc := exec.CommandContext(t.Context(), "cc", "-o", program, "-x", "c", "-", "-ldl")
	cc.Stdin = strings.NewReader(`#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
int main(void) {
	char folder[4096];
	void *library = dlopen("libcuda.so.1", RTLD_NOW);
	puts(library && dlinfo(library, RTLD_DI_ORIGIN, folder) == 0 ? folder : dlerror());
}`)
	if out, err := cc.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	needed, err := exec.CommandContext(t.Context(), "ldd", program).Output()
	if err != nil {
		t.Fatal(err)
	}
	files := []file{copyOf(t, program, "bin/cuda")}
	for _, path := range regexp.MustCompile(`/\S+`).FindAllString(string(needed), -1) {
		files = append(files, copyOf(t, path, path[1:]))
	}
	return files
}

func copyOf(t *testing.T, path, name string) file {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return file{name: name, content: string(content), mode: 0o755}
}

// Programs find the driver even if the image, the task or a script changes PATH or LD_LIBRARY_PATH.
func TestGPUSearchPaths(t *testing.T) {
	t.Parallel()
	s, d := withGPUs(t, twoGPUs[0])
	s.Allocator = quickOffers
	c := cluster.Start(t, s)
	a, f, host := c.Agents[0], gpuUser(t, c), serveRegistry(t, nil)
	files := append(cudaProgram(t), copyOf(t, d.Root+"/usr/lib64/libcuda.so.1", "usr/local/cuda/compat/libcuda.so.1"))
	forCUDA := func(version string) cluster.Change {
		env := []string{"NVIDIA_VISIBLE_DEVICES=all", "CUDA_VERSION=" + version, "PATH=/bin", "LD_LIBRARY_PATH=/app"}
		return inImage(push(t, host+"/cuda:"+version, busybox(t, v1.Config{Env: env}, files...)))
	}
	own := func(t *mesos.TaskInfo) {
		t.Command.Environment = &mesos.Environment{Variables: []*mesos.Environment_Variable{
			{Name: new("PATH"), Value: new("/bin")}, {Name: new("LD_LIBRARY_PATH"), Value: new("/own")},
		}}
	}
	same := forCUDA("12.9.1")
	files = append(files, file{name: "usr/lib64", content: "lib", mode: -1}) // as in Arch Linux
	newer := forCUDA("13.0.0")
	mustPrintWithGPU(f, a, "task", "cuda; nvidia-smi; echo $LD_LIBRARY_PATH", "/usr/local/nvidia/lib64\nthe driver works\n/own:/usr/local/nvidia/lib64\n", same, own)
	mustPrintWithGPU(f, a, "script", "export LD_LIBRARY_PATH=/own PATH=/usr/bin:/bin; cuda | grep -c ^/usr/lib; nvidia-smi", "1\nthe driver works\n", same)
	mustPrintWithGPU(f, a, "newer", "cuda", "/usr/local/cuda/compat\n", newer, own)
}
