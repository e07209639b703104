package core

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestScalingAndRestartingKeepProtections(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	web := func(count int, allow ...string) []job.Spec {
		routes := []job.Route{{Host: "a.test", Port: "80", Allow: allow}}
		s := job.Spec{Name: "web", Count: &count, Task: job.Task{Command: "x"}, Routes: routes}
		if err := s.Normalize(); err != nil {
			t.Fatal(err)
		}
		return []job.Spec{s}
	}
	w.done(w.Submit(job.Submission{Jobs: web(1, "192.0.2.1")}))
	w.pass(1)
	read := map[string]int{"web": 1}
	for _, s := range []job.Submission{{Jobs: web(2), Expect: read}, {Jobs: web(1), Expect: read, Restart: true}} {
		_, err := w.Submit(s)
		w.contains(err, "would open its routes")
	}
	w.done(w.Submit(job.Submission{Jobs: web(1), Expect: read}))
}
