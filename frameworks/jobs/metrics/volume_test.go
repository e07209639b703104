package metrics

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestFullness(t *testing.T) {
	t.Parallel()
	volume := func(name string) *job.LocalVolume {
		return &job.LocalVolume{Name: name, At: job.Home{Host: "m1"}, State: job.VolumePresent, Fullness: 93}
	}
	task := job.Task{Volumes: []job.Volume{{Path: "/data", Name: "t_db"}}}
	got := scrape(t, leading, job.Change{
		Jobs:    []*job.Job{with(job.Spec{Name: "db", Type: job.Service, Task: task}, job.Job{})},
		Volumes: map[string]*job.LocalVolume{"db": volume("t_db"), "repeated": volume("t_db"), "other": volume("hidden")},
	})
	expect(t, got, map[string]float64{"volume_used_ratio{job_name=db,machine=m1,volume=t_db}": 0.93})
	if strings.Contains(fmt.Sprint(got), "hidden") {
		t.Errorf("the volume of a hidden job has a series: %v", got)
	}
}
