package core

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func (w *world) setKey(value string) {
	w.done(w.Submit(job.Submission{Secrets: map[string][]byte{"key": []byte(value)}}))
}

func (w *world) withKey(command, update string) {
	w.submit(`job "web" { task { command = %q; health { command = "x" } secret "key" { env = "KEY" } } update { %s } }`, command, update)
}

// keys lists the command and the secret of each task.
func (w *world) keys() (all []string) {
	for _, p := range step.Sorted(w.tasks) {
		all = append(all, p.Version.Spec.Task.Command+":"+string(p.Version.Secrets["key"]))
	}
	return all
}

// rotated returns a world in which a secret changed while the job was being updated to the given command.
func rotated(t *testing.T, command string) *world {
	w := newWorld(t, "a")
	w.setKey("retired")
	w.withKey("v1", `strategy = "canary"`)
	w.pass(10)
	w.withKey(command, `strategy = "canary"; deadline = "30s"`)
	w.pass(10)
	w.setKey("current")
	w.pass(10)
	return w
}

func TestRollbackChoosesSecrets(t *testing.T) {
	t.Parallel()
	for old, want := range map[bool][2]string{false: {"[v1:current]", "current value of the secret key"}, true: {"[v1:retired]", "old value"}} {
		w := rotated(t, "v2")
		r, err := w.Rollback("web", job.Rollback{OldSecrets: old})
		w.done(r, err)
		w.pass(30)
		w.equal(w.keys(), want[0])
		w.contains(r.Note, want[1])
		w.contains(w.state.Job("web").Current().Reason, want[1])
	}
}

func TestFailedUpdateKeepsTheCurrentSecret(t *testing.T) {
	t.Parallel()
	w := rotated(t, "sick")
	w.pass(60)
	w.equal([]any{w.keys(), w.state.Job("web").Deployment.Phase}, "[[v1:current] succeeded]")
}

func TestRollbackEndsIfTheCurrentSecretFailsToo(t *testing.T) {
	t.Parallel()
	w := rotated(t, "sick")
	for range 100 {
		for id, p := range w.tasks {
			if p.Version.Spec.Task.Command == "v1" && string(p.Version.Secrets["key"]) == "current" {
				w.report(id, mesos.TaskState_TASK_FAILED, nil)
			}
		}
		w.pass(1)
	}
	w.equal([]any{w.keys(), w.state.Job("web").Deployment.Phase}, "[[v1:retired] succeeded]")
	w.contains(w.state.Job("web").Current().Reason, "old value of the secret key")
}

func TestRollbackNeedsADeletedSecret(t *testing.T) {
	t.Parallel()
	w := rotated(t, "v2")
	w.web(1, "v3", "")
	w.pass(30)
	w.setKey("")
	_, err := w.Rollback("web", job.Rollback{Version: 1})
	w.contains(err, "--old-secrets")
}

func TestScaleWhileAnUpdateWaits(t *testing.T) {
	for strategy, want := range map[string]string{job.Canary: "map[v1:4 v2:1]", job.BlueGreen: "map[v1:4]"} {
		t.Run(strategy, func(t *testing.T) {
			w, update := deployed(t, ""), `update { strategy = "`+strategy+`" }`
			w.keep(3, 8)
			w.web(2, "v2", update)
			w.pass(10)
			w.equal(w.serving("web")["v1"], "3") // the update's new count applies only after the promotion
			w.web(4, "v2", update)
			w.pass(10)
			w.checkStore()
			w.equal([]any{w.serving("web"), w.state.Job("web").Deployment.Phase}, "["+want+" paused]")
			w.done(w.Rollback("web", job.Rollback{}))
			w.pass(20)
			w.equal(w.serving("web"), "map[v1:4]")
		})
	}
}

func TestRollbackSaysThatItOpensARoute(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "r")
	for _, protection := range []string{"", `allow = ["192.0.2.1"]`} {
		w.web(1, "serve", `route { host = "shop.example.com"; `+protection+` }`)
		w.pass(30)
	}
	r, err := w.Rollback("web", job.Rollback{})
	w.done(r, err)
	w.contains(r.Note, "MORE OPEN")
}
