package master

import (
	"fmt"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Launches that wait for a slow agent keep their framework's description in memory, even if the framework has another one by now.
func TestDescriptionsOfWaitingLaunchesCount(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		changes, slow bool
		want          int
	}{
		"one description":                {slow: true, want: 20},
		"new descriptions":               {changes: true, want: 20},
		"new descriptions, agent stalls": {changes: true, slow: true, want: 10},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, func(c *Config) { c.MaxPrincipalBytes = 1 << 20 })
			conn, agent := r.agent("h1")
			info := framework("x")
			info.Labels = labels(98 << 10)
			stream, id := r.subscribe(info)
			info.Id = &mesos.FrameworkID{Value: new(id)}
			for n := 0; n < 20 && id != ""; n++ {
				task := fmt.Sprint("t", n)
				r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "mem:1")}, command(task, agent, "mem:1")))
				if !tt.slow {
					r.say(conn, update(id, agent, task, 1, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING))
				}
				if tt.changes {
					stream, id = r.subscribe(info)
				}
			}
			if got := r.m.State().tasks.len(); got != tt.want {
				t.Errorf("%d tasks were launched, want %d", got, tt.want)
			}
		})
	}
}
