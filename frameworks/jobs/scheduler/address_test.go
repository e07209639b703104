package scheduler

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestProbesFollowTheAddress(t *testing.T) {
	t.Parallel()
	p := newProber(nil)
	task := job.Task{Ports: []job.Port{{Name: "http"}}}
	for _, address := range []string{"10.0.0.1", "10.0.0.2"} {
		p.list(job.NewState().Apply(job.Change{
			Jobs:      []*job.Job{{Name: "web", Versions: []*job.Version{{Spec: job.Spec{Task: task}}}}},
			Instances: []*job.Instance{{ID: "a", Job: "web", Address: address, Phase: job.Running, Ports: []job.BoundPort{{Number: 80}}}},
		}))
		if got := p.probes[probeKey{"a", job.Reachable}].address; got != address+":80" {
			t.Errorf("the probe goes to %s, but the instance is at %s", got, address)
		}
	}
}
