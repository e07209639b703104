package agent

import (
	"fmt"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func authorizeTasks(c *Config) { c.AuthorizeTasks = true }

// asked returns all questions so far, and how many bytes they have.
func (r *rig) asked() (all []Authorize, size int) {
	for _, e := range r.log {
		if q, ok := e.(Authorize); ok {
			all, size = append(all, q), size+len(q.Task)+len(q.Framework)
		}
	}
	return all, size
}

// While the authorizer is behind, a tenant can't pile up more questions than it has memory for. The answers free all of it.
func TestUnansweredQuestionsAreCharged(t *testing.T) {
	t.Parallel()
	const large = 2 << 20
	text := strings.Repeat("x", large)
	data := with(func(ti *mesos.TaskInfo) { ti.Data = []byte(text) })
	for name, round := range map[string]func(r *rig, id string){
		"ended tasks": func(r *rig, id string) {
			r.say(runMessage("f1", id, data))
			r.removeFramework("f1")
		},
		"ended tasks of executors": func(r *rig, id string) {
			r.say(inExecutor(id, true, data))
			r.removeFramework("f1")
		},
		"ended executors": func(r *rig, id string) {
			r.say(inExecutor(id, true, with(func(ti *mesos.TaskInfo) { ti.Executor.Command.Value = &text })))
			r.removeFramework("f1")
		},
		"descriptions": func(r *rig, id string) {
			r.say(runMessage("f1", id, func(fi *mesos.FrameworkInfo, ti *mesos.TaskInfo) {
				fi.Hostname, ti.Resources = new(id+text), ti.GetResources()[1:]
			}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, authorizeTasks)
			r.register()
			for n := range defaultPrincipalBytes/large + 2 {
				round(r, fmt.Sprint("t", n))
			}
			all, size := r.asked()
			if size > defaultPrincipalBytes || size < defaultPrincipalBytes/2 {
				t.Errorf("%d questions have %d MiB", len(all), size>>20)
			}
			r.removeFramework("f1")
			for _, q := range all {
				r.step(Authorized{Container: q.Container})
			}
			if len(r.a.quota.used)+len(r.a.undecided) > 0 {
				t.Errorf("left: the memory %v and %d undecided tasks", r.a.quota.used, len(r.a.undecided))
			}
		})
	}
}

// Launches that share a framework description pay for it only once.
func TestQuestionsShareTheirDescription(t *testing.T) {
	t.Parallel()
	r := newRig(t, authorizeTasks)
	r.register()
	const size = 1 << 20
	description := runMessage("f1", "t", func(fi *mesos.FrameworkInfo, _ *mesos.TaskInfo) {
		fi.Hostname = new(strings.Repeat("x", size))
	}).GetRunTask().GetFrameworkInfo()
	for n := range 10 {
		m := runMessage("f1", fmt.Sprint("t", n))
		m.GetRunTask().FrameworkInfo = description
		r.say(m)
	}
	if got := r.a.quota.used[""]; got > 3*size {
		t.Errorf("10 launches count as %d bytes", got)
	}
}
