package core

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// disk is a reservation with a persistent volume.
type disk struct {
	agent string
	index int
	// written is set once a task has run on the disk.
	written bool
}

// addPools lets jobs reserve an agent's CPUs, and adds the agent's existing reservations. Each reservation has one CPU.
func (w *world) addPools(a *fleet.Agent) {
	if w.disks == nil {
		return
	}
	a.Pools = map[fleet.Pool]fleet.Stock{}
	whole := fleet.Room{Amounts: fleet.NeedOf(w.residentTask("")).Amounts, Volumes: 1}
	for id, d := range w.disks {
		if d.agent == a.ID {
			a.Pools[fleet.Pool{Reservation: id}] = fleet.Stock{Total: whole, Free: whole}
			a.Free.Amounts[0] -= whole.Amounts[0]
		}
	}
	for _, p := range w.tasks {
		if p.Instance.Agent == a.ID {
			a.Pools[fleet.Pool{Reservation: p.Instance.Reservation}] = fleet.Stock{Total: whole}
		}
	}
	a.Total.Amounts[2], a.Free.Amounts[2] = 1000*whole.Amounts[2], 1000*whole.Amounts[2]
	a.Pools[fleet.Pool{Unreserved: true}] = fleet.Stock{Total: a.Total, Free: a.Free}
}

func (w *world) residentTask(command string) *job.Task {
	return &job.Task{Command: command, CPUs: 1, Mem: 1, Persistent: []job.Persistent{{Path: "data", Size: 10}}}
}

func (w *world) resident(n int, command string, unavailable int) {
	s := job.Spec{Name: "db", Count: &n, Task: *w.residentTask(command), Update: &job.Update{MaxUnavailable: unavailable, AutoRollback: new(false), MaxFailures: new(0)}}
	w.must(s.Normalize())
	w.done(w.Submit(job.Submission{Jobs: []job.Spec{s}}))
}

// carryOutAnswers creates and destroys reservations. kept maps each index to the reservation whose data must be kept.
func (w *world) carryOutAnswers(kept map[int]string, lose bool) {
	for _, a := range w.last.Answers {
		for _, p := range a.Release {
			id := p.Reservation
			w.equal(kept[w.disks[id].index] == id, "false")
			delete(w.disks, id)
		}
		for _, l := range a.Launches {
			i := l.Instance
			if w.equal(i.Reservation, cmp.Or(kept[i.Index], i.Reservation)); lose {
				w.tasks[i.ID].age = -1
				continue
			}
			if i.Reservation == i.ID {
				w.disks[i.ID] = &disk{agent: i.Agent, index: i.Index}
			}
			w.equal([]any{w.disks[i.Reservation].agent, w.disks[i.Reservation].index}, fmt.Sprint([]any{i.Agent, i.Index}))
		}
	}
	users := map[string]bool{}
	for _, p := range w.tasks {
		id := p.Instance.Reservation
		w.equal(users[id], "false")
		if users[id] = true; p.age > 0 && !w.disks[id].written && !p.killed {
			w.disks[id].written, kept[p.Instance.Index] = true, id
		}
	}
}

// Whatever happens, an index keeps its data until the data is wiped, and nothing stays reserved after a purge.
func TestPersistentVolumesAreSafe(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		w, kept, lose := newWorld(t, "a", "b", "c"), map[int]string{}, false
		w.disks, w.always = map[string]*disk{}, func() { w.carryOutAnswers(kept, lose) }
		t.Repeat(map[string]func(*rapid.T){
			"submit": func(t *rapid.T) { w.resident(pick(t, 0, 1, 3, 5), pick(t, "v1", "v2", "liar"), pick(t, 0, 2)) },
			"purge":  func(*rapid.T) { _, _ = w.Submit(job.Submission{Stop: []string{"db"}, Purge: true}); clear(kept) },
			"wipe": func(t *rapid.T) {
				h := slices.Concat(w.volumes.Residences("db"), make([]job.Home, 3))[pick(t, 0, 1, 2)]
				maps.DeleteFunc(kept, func(_ int, id string) bool { return id == h.Reservation })
				w.done(w.Submit(job.Submission{Wipe: []string{h.Task}}))
			},
			"restart": func(*rapid.T) { w.compact(); w.restart() },
			"die before launching": func(*rapid.T) {
				lose = true
				w.pass(1)
				lose = false
				w.restart()
				for _, p := range step.Sorted(w.tasks) {
					if p.age < 0 {
						w.Update(&mesos.TaskStatus{
							TaskId: &mesos.TaskID{Value: &p.Instance.ID}, State: mesos.TaskState_TASK_UNKNOWN.Enum(), Reason: mesos.TaskStatus_REASON_RECONCILIATION.Enum(),
						})
						delete(w.tasks, p.Instance.ID)
					}
				}
			},
			"maintenance": func(t *rapid.T) { w.Fleet.Announce("", pick(t, "a0", "a1"), w.time, w.time.Add(step.Patience)) },
			"cut off":     func(t *rapid.T) { w.cutOff(pick(t, 0, 1)) },
			"reconnect":   func(t *rapid.T) { w.reconnect(pick(t, 0, 1)) },
			"":            func(t *rapid.T) { w.step(); w.pass(pick(t, 0, 1, 3, 12)); w.checkStore() },
		})
		for n := range w.machines {
			w.reconnect(n)
		}
		w.resident(5, "last", 0)
		w.pass(90)
		w.equal([]any{w.serving("db"), len(w.disks), w.state.Job("db").Deployment.Phase}, "[map[last:5] 5 succeeded]")
		clear(kept)
		w.done(w.Submit(job.Submission{Stop: []string{"db"}, Purge: true}))
		w.pass(40)
		w.equal([]any{w.disks, w.state.Homes, w.last.Wanting}, "[map[] map[] false]")
		w.checkCommitted()
	})
}
