package agent

import (
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

var dockerDefaults = &containerizer.ImageCheck{Interval: 30 * time.Second, Timeout: 30 * time.Second, Retries: 3}

// runWithImageCheck runs the task t1 and restarts the agent. The recovered container has a HEALTHCHECK from its image.
func (r *rig) runWithImageCheck() (container string) {
	r.register()
	c := r.run("t1")
	r.start(containerizer.Recovered{ID: c, State: containerizer.Running, ImageCheck: dockerDefaults})
	r.register()
	return c
}

func (r *rig) exitChecks(container string, statuses ...int) {
	for _, status := range statuses {
		r.container(containerizer.Probed{ID: container, Status: status << 8})
		if len(updates(r.did, "t1")) > 0 {
			r.ack("t1")
		}
	}
}

// The check runs every second until it first succeeds. After that, it runs at the image's interval.
func TestImageCheck(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runWithImageCheck()
	r.pass(time.Second)
	r.exitChecks(c, 1, 1, 1, 1)
	r.expect("timer health 1s")
	r.exitChecks(c, 0, 0)
	r.expect("timer health 30s")
	r.exitChecks(c, 1, 1)
	r.expect("timer health 30s")
	r.exitChecks(c, 1)
	r.expectResults("HEALTH true 0", "HEALTH false 0")
	r.exited(c, 0)
	all := updates(r.log, "t1")
	last := all[len(all)-1]
	if last.GetState() != mesos.TaskState_TASK_KILLED || labels(last.GetLabels())[imageCheckLabel] != "true" {
		t.Errorf("the last status is %v", last)
	}
}

// A task that never passes is killed when Docker would call it unhealthy.
func TestImageCheckThatNeverPasses(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runWithImageCheck()
	r.pass(85 * time.Second)
	r.exitChecks(c, 1, 1, 1)
	r.expect("timer health 5s")
	r.pass(5 * time.Second)
	r.exitChecks(c, 1)
	if !slices.Contains(r.log, Effect(Stop{Container: c})) {
		t.Error("the task wasn't stopped")
	}
}

func TestImageCheckWithOptions(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.run("t1", with(func(ti *mesos.TaskInfo) {
		ti.Labels = &mesos.Labels{Labels: []*mesos.Label{
			{Key: new("image_check_kills"), Value: new("false")}, {Key: new("image_check_interval"), Value: new("7s")},
		}}
	}))
	r.start(containerizer.Recovered{ID: c, State: containerizer.Running, ImageCheck: dockerDefaults})
	r.register()
	r.pass(time.Second)
	r.exitChecks(c, 0, 1, 1, 1, 1, 1)
	r.expect("timer health 7s")
	r.expectResults("HEALTH true 0", "HEALTH false 0")
	if slices.Contains(r.log, Effect(Stop{Container: c})) {
		t.Error("the task was stopped")
	}
}

func TestStartIntervalAppliesUntilACheckPasses(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.run("t1", httpCheck, withLabel(startIntervalLabel, "2s"))
	r.respond(c, 0, 503, 503)
	r.expect("timer check 2s")
	r.respond(c, 0, 200, 503, 503)
	r.expect("timer check 10s")
}
