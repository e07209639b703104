//go:build linux

package jobs

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/nvml"
)

// gpuSite has one agent with a fake GPU driver. The teams "vision" (alice) and "speech" (bob) may use GPUs, but "web" (vera) may not.
type gpuSite struct {
	governedSite

	driver *nvml.Driver
}

func startGPUSite(t *testing.T, d *nvml.Driver) gpuSite {
	s := gpuSite{driver: d}
	s.sharedSite = startSharedSiteWith(t, cluster.Site{Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("isolator", "cgroups", "") + c.Plugin("isolator", "gpu", fmt.Sprintf("config { driver_root = %q }", d.Root))
	}})
	s.jobs = s.join("")
	says(t, s.apply(`
		team "vision" {
			members = ["alice"]
			gpus    = true
		}
		team "speech" {
			members = ["bob"]
			gpus    = true
		}
		team "web" { members = ["vera"] }`, "--yes"), 0)
	must(t, os.Chmod(cluster.Write(t, d.Root, "lock", ""), 0o666))
	t.Cleanup(func() {
		if overlaps, err := os.ReadFile(s.lockFile()); err != nil || len(overlaps) > 0 {
			t.Errorf("these tasks started while another team had the GPU: %q (%v)", overlaps, err)
		}
	})
	return s
}

func (s gpuSite) lockFile() string { return filepath.Join(s.driver.Root, "lock") }

// gpuJob returns a job whose instances print what they know about their GPU, and run until the file NAME.done exists.
// An instance with a fraction of the GPU takes a shared lock on lockFile, and an instance with the whole GPU takes an
// exclusive lock. An instance that can't get its lock writes its ID to lockFile.
func (s gpuSite) gpuJob(name, settings string, gpus float64) string {
	mode := "--shared"
	if gpus == 1 {
		mode = "--exclusive"
	}
	command := fmt.Sprintf(`exec 9>>%[1]s; flock --nonblock %[2]s 9 || echo $MESOS_TASK_ID >&9
		cat %[3]s/dev/nvidia0 2>&1 | grep -q "No such device" && echo "opens $NVIDIA_VISIBLE_DEVICES, part [$MEZZO_GPU_FRACTION]"
		until [ -e %[3]s/%[4]s.done ]; do sleep 0.2; done`, s.lockFile(), mode, s.driver.Root, name)
	return fmt.Sprintf("job %q {\n%s\ntask {\ncommand = %q\ngpus = %g\n}\n}", name, settings, command, gpus)
}

func (s gpuSite) finish(name string) { cluster.Write(s.T, s.driver.Root, name+".done", "") }

// awaitParts waits until alice's job has count running instances, all sharing the only GPU holder. It returns the
// instances' IDs and the holder's ID.
func (s gpuSite) awaitParts(name string, count int, notOn string) (ids []string, holder string) {
	s.T.Helper()
	s.userOf("alice").await(name, fmt.Sprint(count, " instances share a GPU"), func(status api.Status) bool {
		ids = nil
		for _, i := range status.Instances {
			if i.TaskState == "TASK_RUNNING" && i.GPU.Holder != notOn {
				ids, holder = append(ids, i.ID), i.GPU.Holder
			}
		}
		return len(ids) == count
	})
	if holders := s.awaitTasks("operator", "GPU-holder", 1); holders[0] != holder {
		s.T.Fatalf("the instances name the holder %s, but %s runs", holder, holders[0])
	}
	slices.Sort(ids)
	return ids, holder
}

func (s gpuSite) awaitStatus(who, name, text string) {
	s.T.Helper()
	s.awaitOutput(who, text, "job", "status", name)
}

const twoWithoutRetries = "type = \"batch\"\ncount = 2\nrestart { retries = 0 }"

// Two tasks share one GPU. The test kills the task that holds the GPU for them, and then the scheduler and the agent.
// Another team gets the GPU only after all tasks that share it have finished.
func TestTasksShareAGPU(t *testing.T) {
	t.Parallel()
	s := startGPUSite(t, nvml.Install(t, nvml.GPU{UUID: "GPU-aaaa", Utilization: 50}))
	s.submit("alice", s.gpuJob("infer", twoWithoutRetries, 0.25))
	parts, holder := s.awaitParts("infer", 2, "")
	for _, id := range parts {
		s.awaitOutput("alice", "opens GPU-aaaa, part [0.25]", "logs", id)
	}
	cluster.Eventually(t, "the metrics count the GPU once", func() error {
		metrics := cluster.Ask(t, http.MethodGet, s.jobs.Address, "/metrics", "", nil, loginOf("operator").Header()...).Body
		for _, name := range []string{"requested", "used"} {
			want := "mezzo_jobs_gpus_" + name + `{job_name="infer",team="vision",type="batch"} 0.5` + "\n"
			if !strings.Contains(metrics, want) {
				return fmt.Errorf("they lack %s", want)
			}
		}
		return nil
	})

	// The job has no retries, yet its instances run again.
	says(t, s.as("operator", "kill", holder), 0)
	parts, holder = s.awaitParts("infer", 2, holder)

	// The other team waits from here on, although half of the GPU is unused.
	s.submit("bob", s.gpuJob("train", `type = "batch"`, 1))
	s.jobs.Kill()
	s.jobs.Start()
	s.Agents[0].Kill()
	s.Agents[0].Start()
	s.userOf("alice").await("infer", "the scheduler answers", func(api.Status) bool { return true })
	s.submit("alice", s.gpuJob("late", `type = "batch"`, 0.5))
	if _, now := s.awaitParts("late", 1, ""); now != holder {
		t.Errorf("after the restarts, a new part has the holder %s, want %s", now, holder)
	}
	if now, _ := s.awaitParts("infer", 2, ""); !slices.Equal(now, parts) {
		t.Errorf("after the restarts, the parts are %q, want %q", now, parts)
	}
	s.finish("late")
	s.awaitTasks("alice", "late", 0)
	s.awaitTasks("bob", "train", 0)

	// The last tasks that share the GPU end while the scheduler is down. After its restart, the scheduler releases the GPU.
	s.jobs.Kill()
	s.finish("infer")
	s.awaitTasks("alice", "infer", 0)
	s.jobs.Start()
	s.awaitOutput("bob", "opens GPU-aaaa, part []", "logs", s.awaitTasks("bob", "train", 1)[0])
	s.awaitTasks("operator", "GPU-holder", 0)
}

// A drain sends SIGTERM to the task that holds a GPU and, at the same time, to the tasks that share that GPU.
// The holder must keep running until those tasks have ended, and then end without delay.
func TestPartsOfAGPUGetTheirKillTimeoutInADrain(t *testing.T) {
	t.Parallel()
	s := startGPUSite(t, nvml.Install(t, nvml.GPU{UUID: "GPU-aaaa"}))
	checkpoint := cluster.Write(t, s.driver.Root, "checkpoint", "")
	must(t, os.Chmod(checkpoint, 0o666))
	command := fmt.Sprintf(`trap 'sleep 4; echo saved >%s; exit' TERM; echo ready; while true; do sleep 0.2; done`, checkpoint)
	s.submit("alice", fmt.Sprintf("job \"infer\" {\ntask {\ncommand = %q\ngpus = 0.5\nkill_timeout = \"1m\"\n}\n}", command))
	parts, _ := s.awaitParts("infer", 1, "")
	s.awaitOutput("alice", "ready", "logs", parts[0])
	says(t, s.as("operator", "agent", "drain", "agent0", "--now"), 0)
	s.awaitTasks("operator", "GPU-holder", 0)
	if saved, err := os.ReadFile(checkpoint); string(saved) != "saved\n" {
		t.Errorf("the part's checkpoint is %q (%v)", saved, err)
	}
}

// If the task that holds a GPU is killed while the scheduler is down, the agent still ends the tasks that share the GPU.
// After its restart, the scheduler replaces those tasks.
func TestGPUHolderIsKilledWithoutAScheduler(t *testing.T) {
	t.Parallel()
	s := startGPUSite(t, nvml.Install(t, nvml.GPU{UUID: "GPU-aaaa"}))
	s.submit("alice", s.gpuJob("infer", twoWithoutRetries, 0.5))
	_, holder := s.awaitParts("infer", 2, "")
	s.jobs.Kill()
	says(t, s.as("operator", "kill", holder, "--grace", "0s"), 0)
	s.awaitTasks("alice", "infer", 0)
	s.jobs.Start()
	_, holder = s.awaitParts("infer", 2, holder)

	// Kill the task that holds the GPU while bob's job is waiting, so that both teams compete for the GPU as it becomes free.
	s.submit("bob", s.gpuJob("train", `type = "batch"`, 1))
	s.finish("train")
	says(t, s.as("operator", "kill", holder), 0)
	s.awaitParts("infer", 2, holder)
	s.finish("infer")
	s.awaitStatus("bob", "train", "succeeded")
}

func TestPartsOfAGPUAreRefused(t *testing.T) {
	t.Parallel()
	s := startGPUSite(t, nvml.Install(t, nvml.GPU{UUID: "GPU-aaaa"}))
	says(t, s.as("alice", "job", "run", s.file("odd", `command = "true"; gpus = 1.5`)), 1, "whole GPUs", "gpus = 0.25")
	thief := s.file("thief", `command = "true"; labels = { "mezzo.gpu_holder" = "any" }`)
	says(t, s.as("vera", "job", "run", thief), 1, "only the scheduler")
	s.jobs.AwaitLog("msg=subscribed team=web")
	says(t, s.as("vera", "job", "run", s.file("small", `command = "true"; gpus = 0.25`)), 1, "may not use GPUs")
}

// The test mounts over part of /proc, so it can't run in parallel.
func TestNoPartOfAMIGDevice(t *testing.T) {
	divided := nvml.GPU{UUID: "GPU-aaaa", MIG: []string{"MIG-first", "MIG-second"}}
	d := nvml.Install(t, divided)
	nvml.DivideGPUs(t, d, divided)
	s := startGPUSite(t, d)
	s.submit("alice", s.gpuJob("part", `type = "batch"`, 0.25))
	s.submit("alice", s.gpuJob("whole", `type = "batch"`, 1))
	s.awaitOutput("alice", "opens MIG-first, part []", "logs", s.awaitTasks("alice", "whole", 1)[0])
	s.awaitStatus("alice", "part", "has MIG devices")
	s.awaitTasks("operator", "GPU-holder", 0)
}
