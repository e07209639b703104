package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A policy can deny access because of a label, so a kept sandbox has all of its labels, or can't be found.
func TestKeptSandboxHasItsLabels(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	for id, value := range map[string]string{"small": "true", "large": strings.Repeat("x", maxDescription)} {
		c := r.launch(id, with(func(ti *mesos.TaskInfo) {
			ti.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new("secret"), Value: &value}}}
		}))
		r.container(containerizer.Started{ID: c, Pid: 42})
		r.ack(id)
		r.ack(id)
		r.exited(c, 0)
		r.ack(id)
	}
	labels := func(id string) (found string) {
		for _, x := range r.a.State().KeptExecutors("f1", id) {
			found += x.Labels.GetLabels()[0].GetValue()
		}
		return found
	}
	r.start()
	if labels("small") != "true" || labels("large") != "" {
		t.Errorf("after a restart, the labels are %q and %q", labels("small"), labels("large"))
	}
	r.pass(7 * 24 * time.Hour)
	if labels("small") != "" {
		t.Error("a sandbox that is being removed can still be found")
	}
}
