package agent

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// A custom executor gets a SHUTDOWN event instead of a signal. The agent must still start the container's grace period,
// so that any processes that outlive the executor are stopped.
func TestShutdownStartsGraceOfExecutorsProcesses(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor(with(slowToEnd))
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownExecutor{ShutdownExecutor: &linkv1.ShutdownExecutor{FrameworkId: "f1", ExecutorId: "e"}}})
	if !slices.Contains(r.did, Effect(Stop{Container: c, Told: true})) {
		t.Errorf("the agent did %v", describeAll(r.did))
	}
}
