//go:build linux

package gpu

import (
	"context"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// measured is a driver whose GPUs are 80% busy, and use 400 of their 1,000 bytes.
type measured struct{ slow }

func (m *measured) Check(uuid string) (isolator.GPUUsage, error) {
	_, err := m.slow.Check(uuid)
	return isolator.GPUUsage{Utilization: new(0.8), MemUsedBytes: new(uint64(400)), MemTotalBytes: new(uint64(1000))}, err
}

// machine simulates the agent's calls to a plugin that has one GPU.
type machine struct {
	*Isolator

	t          *testing.T
	fakeDriver *measured
	containers map[string]isolator.Container
}

func onMachine(t *testing.T, uuid string, test func(*testing.T, *machine)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m := &machine{t: t, fakeDriver: &measured{}, containers: map[string]isolator.Container{}}
		m.fakeDriver.gpus = []GPU{{UUID: uuid, Devices: []isolator.Device{{Path: "/dev/nvidia0", Major: 195}}}}
		defer func() {
			m.fakeDriver.end.Store(true)
			time.Sleep(2 * checkInterval)
		}()
		m.restart()
		test(t, m)
	})
}

// restart starts a new plugin, which knows only the containers' handles.
func (m *machine) restart(ended ...string) {
	m.t.Helper()
	var err error
	if m.Isolator, err = New(m.t.Context(), host(m.t), Config{}, m.fakeDriver); err != nil {
		m.t.Fatal(err)
	}
	r := isolator.RecoverRequest{Ended: ended}
	for _, c := range m.containers {
		r.Containers = append(r.Containers, c)
	}
	if _, err := m.Recover(m.t.Context(), r); err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) launch(s isolator.Spec) isolator.Plan {
	m.t.Helper()
	plan, err := m.Prepare(m.t.Context(), s)
	if err != nil {
		m.t.Fatalf("launch %s: %v", s.Container.ID, err)
	}
	s.Container.Handle = plan.Handle
	m.containers[s.Container.ID] = s.Container
	return plan
}

func (m *machine) mustRefuse(s isolator.Spec, want string) {
	m.t.Helper()
	if _, err := m.Prepare(m.t.Context(), s); err == nil || !strings.Contains(err.Error(), want) {
		m.t.Errorf("%s: got the error %v, want %q", s.Container.ID, err, want)
	}
	if gpus := m.ledger.of(s.Container.ID); len(gpus) > 0 {
		m.t.Errorf("%s was refused, but has %v", s.Container.ID, gpus)
	}
}

func (m *machine) cleanUp(id string) {
	if err := m.Cleanup(m.t.Context(), isolator.CleanupRequest{Container: isolator.Container{ID: id}}); err != nil {
		m.t.Error(err)
	}
}

// limitation waits up to a minute for the plugin to end a container. It returns the plugin's message, or "" if there is none.
func (m *machine) limitation(id string) (message string) {
	ctx, cancel := context.WithTimeout(m.t.Context(), time.Minute)
	defer cancel()
	err := m.Watch(ctx, isolator.WatchRequest{Container: isolator.Container{ID: id}}, func(l isolator.Limitation) error {
		message = l.Message
		return nil
	})
	if err != nil {
		m.t.Error(err)
	}
	return message
}

// taskOf returns a team's task. The task's principal, framework and role are all named after the team.
func taskOf(team, id, resources string, labels map[string]string) isolator.Spec {
	r, _ := resource.Parse(resources, "*")
	r = r.Allocate(team)
	return isolator.Spec{
		Container: isolator.Container{ID: id}, Task: id, CommandTask: true, Principal: team, Framework: team, Resources: r, Labels: labels,
	}
}

func holderTask() isolator.Spec {
	return taskOf("ml", "holder", "cpus:1;gpus:1", map[string]string{gpupart.SharedLabel: "true"})
}

func partTask(id, fraction string) isolator.Spec {
	return taskOf("ml", id, "cpus:1", map[string]string{gpupart.HolderLabel: "holder", gpupart.FractionLabel: fraction})
}

func nestedIn(parent string, s isolator.Spec) isolator.Spec {
	s.Container.Parent, s.ShareCgroups, s.CommandTask = parent, true, false
	return s
}

func otherTeamsTask() isolator.Spec { return taskOf("web", "next", "gpus:1", nil) }

func TestPartsGetTheHoldersGPU(t *testing.T) {
	onMachine(t, "GPU-a", func(t *testing.T, m *machine) {
		time.AfterFunc(time.Second, func() { _, _ = m.Prepare(t.Context(), holderTask()) }) // the first task below must wait for this
		for _, s := range []isolator.Spec{partTask("part", "0.25"), nestedIn("part", taskOf("ml", "nested", "cpus:1", nil))} {
			s.Image = &isolator.Image{}
			plan := m.launch(s)
			if len(plan.Devices) != 1 || len(plan.Mounts) == 0 {
				t.Errorf("%s has the devices %v and the mounts %v", s.Task, plan.Devices, plan.Mounts)
			}
			if !slices.Contains(plan.Env, "NVIDIA_VISIBLE_DEVICES=GPU-a") || !slices.Contains(plan.Env, "MEZZO_GPU_FRACTION=0.25") {
				t.Errorf("%s has the variables %q", s.Task, plan.Env)
			}
		}
		m.launch(taskOf("web", "stranger", "cpus:1", nil))
		for container, want := range map[string]bool{"holder": false, "part": false, "nested": false, "stranger": true} {
			if got := m.ledger.intrudes("GPU-a", []string{container}); got != want {
				t.Errorf("%s intrudes: %t, want %t", container, got, want)
			}
		}
	})
}

func TestOnlyTheOwnerGetsParts(t *testing.T) {
	onMachine(t, "GPU-a", func(_ *testing.T, m *machine) {
		m.launch(holderTask())
		m.restart()
		for id, change := range map[string]func(*isolator.Spec){
			"principal": func(s *isolator.Spec) { s.Principal = "web" },
			"framework": func(s *isolator.Spec) { s.Framework = "web" },
			"role":      func(s *isolator.Spec) { s.Resources = taskOf("web", "", "cpus:1", nil).Resources },
			"task":      func(s *isolator.Spec) { s.Labels[gpupart.HolderLabel] = "unknown" },
		} {
			s := partTask(id, "0.5")
			change(&s)
			m.mustRefuse(s, gpupart.HolderGone)
		}
		m.launch(partTask("own", "0.5"))
	})
}

func TestPartOfMissingGPU(t *testing.T) {
	onMachine(t, "GPU-a", func(_ *testing.T, m *machine) {
		m.launch(holderTask())
		m.fakeDriver.end.Store(true)
		m.fakeDriver = &measured{}
		m.fakeDriver.gpus = []GPU{{UUID: "GPU-b"}}
		m.restart()
		m.mustRefuse(partTask("part", "0.5"), gpupart.HolderGone)
	})
}

func TestInvalidParts(t *testing.T) {
	onMachine(t, "GPU-a", func(_ *testing.T, m *machine) {
		for _, resources := range []string{"cpus:1", "gpus:2"} {
			m.mustRefuse(taskOf("ml", "holder", resources, holderTask().Labels), "exactly 1 GPU")
		}
		m.launch(taskOf("ml", "holder", "gpus:1", nil)) // doesn't share its GPU
		m.mustRefuse(partTask("part", "0.5"), gpupart.HolderGone)
		for _, fraction := range []string{"", "0", "1", "1.5", "-0.5", "NaN", "half"} {
			m.mustRefuse(partTask("part", fraction), "between 0 and 1")
		}
		m.mustRefuse(taskOf("ml", "part", "gpus:1", partTask("", "0.5").Labels), "whole GPUs")
		m.mustRefuse(nestedIn("executor", partTask("part", "0.5")), "the executor needs")
	})
	onMachine(t, "MIG-a", func(_ *testing.T, m *machine) {
		m.mustRefuse(holderTask(), "MIG device")
		m.mustRefuse(partTask("part", "0.5"), gpupart.HolderGone)
		m.launch(otherTeamsTask())
	})
}

// Cleaning up the task that holds a GPU also ends the tasks that use fractions of that GPU, and waits for them. That way,
// the GPU is really free when the agent offers it again.
func TestHolderEndsItsParts(t *testing.T) {
	onMachine(t, "GPU-a", func(t *testing.T, m *machine) {
		m.launch(holderTask())
		m.launch(partTask("early", "0.25"))
		m.launch(partTask("late", "0.25"))
		m.cleanUp("early")
		if got := m.limitation("late"); got != "" {
			t.Errorf("while its holder runs, a part ends with %q", got)
		}
		go func() {
			if m.limitation("late") == gpupart.HolderGone {
				time.Sleep(time.Second)
				m.cleanUp("late")
			}
		}()
		synctest.Wait()
		m.cleanUp("holder")
		if gpus := m.ledger.of("late"); len(gpus) > 0 {
			t.Errorf("after the holder's clean-up, its part still has %v", gpus)
		}
		m.launch(otherTeamsTask())
	})
}

// After the task that holds a GPU has ended, no other task gets the GPU until the tasks that used fractions of it are
// cleaned up. It doesn't matter how the plugin learns that the holder has ended.
func TestPartsThatOutliveTheirHolder(t *testing.T) {
	for name, endHolder := range map[string]func(*machine){
		"the part doesn't exit": func(m *machine) { m.cleanUp("holder") },
		"the plugin was down":   func(m *machine) { m.restart("holder") },
		"the plugin crashes after the holder's clean-up": func(m *machine) {
			delete(m.containers, "holder")
			m.restart()
		},
		"the plugin has restarted before": func(m *machine) {
			m.restart()
			m.cleanUp("holder")
		},
	} {
		t.Run(name, func(t *testing.T) {
			onMachine(t, "GPU-a", func(t *testing.T, m *machine) {
				m.launch(holderTask())
				m.launch(partTask("part", "0.25"))
				m.launch(nestedIn("part", partTask("nested", "0.25")))
				endHolder(m)
				if got := m.limitation("part"); got != gpupart.HolderGone {
					t.Errorf("the part ends with %q", got)
				}
				if m.ledger.abandoned()["GPU-a"] == "" {
					t.Error("the agent offers the GPU")
				}
				m.mustRefuse(partTask("late", "0.25"), gpupart.HolderGone)
				m.mustRefuse(otherTeamsTask(), "only 0")
				time.AfterFunc(time.Second, func() {
					for _, id := range []string{"holder", "nested", "part"} {
						m.cleanUp(id)
					}
				})
				m.launch(otherTeamsTask())
			})
		})
	}
}

// The usage reported for the tasks that share a GPU adds up to the usage of the whole GPU.
func TestUsageOfParts(t *testing.T) {
	onMachine(t, "GPU-a", func(t *testing.T, m *machine) {
		var r isolator.UsageRequest
		for _, s := range []isolator.Spec{
			holderTask(), partTask("small", "0.125"), partTask("large", "0.375"), nestedIn("large", partTask("nested", "0.375")),
		} {
			m.launch(s)
			r.Containers = append(r.Containers, s.Container)
		}
		all, err := m.Usage(t.Context(), r)
		if _, hasHolder := all["holder"]; hasHolder || len(all) != 3 || err != nil {
			t.Fatalf("got %v, %v; want the parts only", all, err)
		}
		for id, want := range map[string]struct {
			busy        float64
			used, total uint64
		}{"small": {0.2, 100, 125}, "large": {0.6, 300, 375}, "nested": {0.6, 300, 375}} {
			u := all[id].GPUs[0]
			if math.Abs(*u.Utilization-want.busy) > 1e-9 || *u.MemUsedBytes != want.used || *u.MemTotalBytes != want.total {
				t.Errorf("%s is %g busy, and uses %d of %d bytes; want %v", id, *u.Utilization, *u.MemUsedBytes, *u.MemTotalBytes, want)
			}
		}
	})
}
