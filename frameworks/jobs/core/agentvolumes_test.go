package core

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// agentVolumes is the part of a world that simulates the agents' local volumes.
type agentVolumes struct {
	// stored has the volumes by host and name.
	stored map[string]map[string]*storedVolume
	// released makes the agents act like an older release: they ignore volume IDs, and create any missing volume.
	released bool
	// imageVolumes maps each image to its VOLUME paths.
	imageVolumes map[string][]string
	created      int
	begun        []transfer.Run
}

// storedVolume is a volume on an agent. It records the commands of the tasks that have written to it.
type storedVolume struct {
	id     string
	writes []string
}

func (av *agentVolumes) create(host, name string, writes ...string) *storedVolume {
	if av.stored == nil {
		av.stored = map[string]map[string]*storedVolume{}
	}
	if av.stored[host] == nil {
		av.stored[host] = map[string]*storedVolume{}
	}
	av.created++
	av.stored[host][name] = &storedVolume{id: fmt.Sprint("id", av.created), writes: slices.Clone(writes)}
	return av.stored[host][name]
}

// mount does what an agent does with the volumes of a new task, and reports whether the task starts.
func (w *world) mount(p *process) bool {
	t, i := &p.Version.Spec.Task, &p.Instance
	status := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: &i.ID}, State: mesos.TaskState_TASK_FAILED.Enum(), Message: new("refused")}
	refuse := func() bool {
		Trim(status)
		w.Update(status)
		delete(w.tasks, i.ID)
		return false
	}
	if uncovered := slices.DeleteFunc(slices.Clone(w.imageVolumes[t.Image]), t.Mounts); len(uncovered) > 0 {
		list, _ := json.Marshal(uncovered)
		status.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new(job.ImageVolumesLabel), Value: new(string(list))}}}
		if p.Version.Spec.KeepsImageVolumes() {
			return refuse()
		}
		status.State = mesos.TaskState_TASK_RUNNING.Enum()
		w.Update(status)
	}
	for name, id := range p.VolumeIDs {
		if v := w.stored[i.Host][name]; !w.released && (v == nil || id != "" && v.id != id) {
			return refuse()
		}
	}
	for _, v := range t.Volumes {
		if name := v.NameFor(i.Index); v.Local() && w.stored[i.Host][name] == nil {
			w.create(i.Host, name)
		}
		if v.Local() && v.Written() {
			s := w.stored[i.Host][v.NameFor(i.Index)]
			s.writes = append(s.writes, t.Command)
		}
	}
	return true
}

func (w *world) visit(v volume.Visit) volume.Findings {
	f := volume.Findings{Undone: map[string]volume.Failure{}, Volumes: map[string]volume.Stored{}}
	at := slices.IndexFunc(w.machines, func(a fleet.Agent) bool { return a.ID == v.Agent })
	if at < 0 {
		return volume.Findings{Failure: volume.Failure{Message: "no such agent"}}
	}
	host := w.machines[at].Host
	for _, c := range v.Chores {
		switch s := w.stored[host][c.Name]; {
		case s == nil:
		case w.released && c.To != "":
			f.Undone[c.Key] = volume.Failure{Message: "the agent is too old", Final: true}
		case w.inUse(host, c.Name), c.ID != "" && c.ID != s.id, w.stored[host][c.To] != nil:
			f.Undone[c.Key] = volume.Failure{Message: "it's in use"}
		case c.To != "":
			w.stored[host][c.To] = s
			fallthrough
		default:
			delete(w.stored[host], c.Name)
		}
	}
	for name, s := range w.stored[host] {
		f.Volumes[name] = volume.Stored{ID: map[bool]string{false: s.id}[w.released], Size: 1 << 30, Used: 1 << 20}
	}
	return f
}

func (w *world) inUse(host, name string) bool {
	for _, p := range w.tasks {
		if p.Instance.Host == host && p.Version.Spec.Task.HasVolume(func(v job.Volume) bool { return v.NameFor(p.Instance.Index) == name }) {
			return true
		}
	}
	return false
}

// wantVolumes checks all volumes of the cluster. Keys are HOST/NAME, with NAME.retired for retired copies.
func (w *world) wantVolumes(want map[string][]string) {
	w.Helper()
	got := map[string][]string{}
	for host, volumes := range w.stored {
		for name, s := range volumes {
			if original := job.RetiredFrom(name); original != "" {
				name = original + ".retired"
			}
			got[host+"/"+name] = s.writes
		}
	}
	if !maps.EqualFunc(got, want, slices.Equal) {
		w.Fatalf("the agents have the volumes %v, want %v", got, want)
	}
}

// crash ends all tasks of a job.
func (w *world) crash(name string) {
	for _, i := range w.state.Instances(name) {
		w.report(i.ID, mesos.TaskState_TASK_FAILED, nil)
	}
}

// lose takes a machine out of the cluster, and returns a function that brings it back with a new ID and without tasks.
func (w *world) lose(host string) (rejoin func()) {
	at := slices.IndexFunc(w.machines, func(a fleet.Agent) bool { return a.Host == host })
	lost := w.machines[at]
	w.machines = slices.Delete(w.machines, at, at+1)
	for id, p := range w.tasks {
		if p.Instance.Host == host {
			w.report(id, mesos.TaskState_TASK_UNREACHABLE, nil)
			delete(w.tasks, id)
		}
	}
	return func() {
		lost.ID += "-again"
		w.machines = slices.Insert(w.machines, at, lost)
	}
}
