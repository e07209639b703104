package core

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestStatusesOfContainers(t *testing.T) {
	t.Parallel()
	for statuses, want := range map[string]string{
		"a:RUNNING":                                       `starting "" []`,
		"a:RUNNING b:RUNNING":                             `running "b: RUNNING" []`,
		"a:FINISHED b:RUNNING a:UNKNOWN":                  `running "b: RUNNING" []`,
		"a:FINISHED b:FINISHED":                           `failed "b: FINISHED" []`,
		"a:RUNNING b:UNKNOWN":                             `killing "b: UNKNOWN" [{i.a agent}]`,
		"a:KILLED b:FAILED":                               `failed "b: FAILED" [{i.b agent}]`,
		"a:FAILED b:KILLED":                               `failed "a: FAILED" [{i.b agent}]`,
		"a:UNREACHABLE b:UNREACHABLE a:RUNNING":           `unreachable "a: RUNNING" []`,
		"a:UNREACHABLE b:UNREACHABLE a:RUNNING b:RUNNING": `running "b: RUNNING" []`,
	} {
		member := job.Task{Command: "true"}
		spec := job.Spec{Name: "pod", Task: job.Task{CPUs: 1, Mem: 512, Disk: 1, Containers: []job.Container{{Name: "a", Task: member}, {Name: "b", Task: member}}}}
		if err := spec.Normalize(); err != nil {
			t.Fatal(err)
		}
		staged := &job.Instance{ID: "i", Job: "pod", Agent: "agent", Revision: 1, Phase: job.Starting, TaskState: "TASK_STAGING"}
		stage(staged, &spec.Task)
		j := &job.Job{Name: "pod", Versions: []*job.Version{{Number: 1, Revision: 1, Spec: spec}}}
		c := New(job.NewState().Apply(job.Change{Jobs: []*job.Job{j}, Instances: []*job.Instance{staged}}), "seed")
		c.Advance(time.Unix(1, 0))
		i := c.cache.Instances["i"]
		for status := range strings.FieldsSeq(statuses) {
			name, state, _ := strings.Cut(status, ":")
			c.Update(&mesos.TaskStatus{
				TaskId: &mesos.TaskID{Value: new(i.TaskID(name))}, State: mesos.TaskState(mesos.TaskState_value["TASK_"+state]).Enum(), Message: &state,
			})
		}
		if got := fmt.Sprintf("%s %q %v", i.Phase, i.Message, c.Out.Kill); got != want {
			t.Errorf("%s: got %s, want %s", statuses, got, want)
		}
		if staged.Containers[0].Phase != job.Starting {
			t.Errorf("%s: the stored instance was modified", statuses)
		}
	}
}
