//go:build linux

package hostile

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// leaveNames leaves ended containers with the longest names below a task's container. It stops when the agent is full.
func (h *hoard) leaveNames(parent string) {
	const levels = 30
	api, padding := h.agentAPI(mallory), strings.Repeat(`"`, 238) // twice as long in JSON
	for n := range levels + scaled(1024-levels) {
		name, command := fmt.Sprintf("%s.%s%04d", parent, padding, n), "true"
		if n < levels {
			parent, command = name, "exec sleep 1000"
		}
		r, err := api.Try(cluster.ContainerCall(launchContainer, name, cluster.Running(command)))
		if r.Status != http.StatusOK {
			if !strings.Contains(r.Body, "agent's memory") {
				h.t.Errorf("container %d: %d %.300s (%v)", n, r.Status, r.Body, err)
			}
			h.t.Logf("%d nested containers fit", n)
			return
		}
	}
}

// leaveLayers starts tasks whose checkpoints are full of layers. It stops when the agent is full.
func (h *hoard) leaveLayers(f *cluster.Framework) {
	h.runUntilFull(f, scaled(100_000/500), map[bool]int{false: 20, true: 500}[*exact], 10)
}

// leaveTasks starts ordinary tasks with an ordinary image, until the agent is full. They need about 4 GB of the machine's memory.
func (h *hoard) leaveTasks(f *cluster.Framework) {
	h.longIDs = false
	h.runUntilFull(f, 5000, 20, 50)
}

// runUntilFull starts up to n tasks whose image has that many layers, in batches.
func (h *hoard) runUntilFull(f *cluster.Framework, n, layers, batch int) {
	running := 0
	for tasks := range slices.Chunk(h.newTasks(n, newDepot(h.t).tallImage("tall", layers), asVolume), batch) {
		f.Launch(tasks...)
		before := running
		for _, task := range tasks {
			s := f.AwaitStatus(task.GetTaskId().GetValue(), "runs or fails", func(s *mesos.TaskStatus) bool { return s.GetState() != mesos.TaskState_TASK_STARTING })
			if s.GetState() == mesos.TaskState_TASK_RUNNING {
				running++
			} else if !strings.Contains(s.GetMessage(), "agent's memory") {
				h.t.Errorf("a task is %s: %.500s", s.GetState(), s.GetMessage())
			}
		}
		if running < before+len(tasks) {
			break
		}
	}
	h.t.Logf("%d tasks with %d layers fit", running, layers)
}

// asVolume makes a task mount its image as a volume, so that the image needs no programs.
func asVolume(t *mesos.TaskInfo) {
	c := t.GetContainer()
	c.Volumes = []*mesos.Volume{{Image: c.GetMesos().GetImage(), ContainerPath: new("image"), Mode: mesos.Volume_RO.Enum()}}
	c.Mesos = nil
}
