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

func TestRestartingKeepsPrivateNetworks(t *testing.T) {
	t.Parallel()
	for _, preview := range []bool{false, true} {
		w := newWorld(t, "a")
		db := func(networks ...job.PrivateNetwork) []job.Spec {
			task := job.Task{Command: "x", Networks: []string{"cluster"}, PrivateNetworks: networks}
			s := job.Spec{Name: "shop/db", Preview: preview, Task: task}
			if err := s.Normalize(); err != nil {
				t.Fatal(err)
			}
			s.Seal()
			return []job.Spec{s}
		}
		back, read := job.PrivateNetwork{Name: "back", Internal: true}, map[string]int{"shop/db": 1}
		w.done(w.Submit(job.Submission{Jobs: db(back)}))
		w.pass(1)
		_, err := w.Submit(job.Submission{Jobs: db(), Expect: read, Restart: true})
		w.contains(err, "would open its routes")
		w.done(w.Submit(job.Submission{Jobs: db(back), Expect: read, Restart: true}))
	}
}
