package agent

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A drain can overtake launches that wait for their principal's turn. It still ends their tasks.
func TestDrainEndsLaterLaunches(t *testing.T) {
	t.Parallel()
	drain := func(config []byte) *linkv1.ToAgent {
		return &linkv1.ToAgent{Body: &linkv1.ToAgent_Drain{Drain: &linkv1.Drain{Config: config}}}
	}
	for _, launch := range []*linkv1.ToAgent{runMessage("f1", "t1"), inExecutor("t1", true)} {
		r := newRig(t)
		r.register()
		r.say(drain(encode(&mesos.DrainConfig{MarkGone: new(false)})))
		r.say(launch)
		s := r.lastUpdate("t1")
		if s.GetState() != mesos.TaskState_TASK_KILLED || s.GetReason() != mesos.TaskStatus_REASON_AGENT_DRAINING || len(r.a.containers) > 0 {
			t.Errorf("the agent has %d containers, and the update is %v", len(r.a.containers), s)
		}
		r.say(drain(nil))
		r.launch("t2")
	}
}
