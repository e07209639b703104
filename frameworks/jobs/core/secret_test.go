package core

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestSecretOfRoute(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	set := func(value string) (job.Receipt, error) {
		return w.Submit(job.Submission{Secrets: map[string][]byte{"tls": []byte(value)}})
	}
	web := job.Spec{Name: "web", Task: job.Task{Command: "x"}, Routes: []job.Route{{Host: "shop.test", Port: "80", Secret: "tls"}}}
	if err := web.Normalize(); err != nil {
		t.Fatal(err)
	}
	_, err := w.Submit(job.Submission{Jobs: []job.Spec{web}})
	w.contains(err, `needs the secret "tls"`)
	w.done(set("first"))
	w.done(w.Submit(job.Submission{Jobs: []job.Spec{web}}))
	w.done(set("second"))
	w.pass(1)
	w.equal(w.state.Job("web").Current().Number, "1")
	_, err = set("")
	w.contains(err, `needs the secret "tls"`)
}

func TestPasswordOfRoute(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	set := func(value string) (job.Receipt, error) {
		return w.Submit(job.Submission{Secrets: map[string][]byte{"door": []byte(value)}})
	}
	web := job.Spec{Name: "web", Task: job.Task{Command: "x"}, Routes: []job.Route{{Host: "shop.test", Port: "80", PasswordSecret: "door"}}}
	if err := web.Normalize(); err != nil {
		t.Fatal(err)
	}
	_, err := w.Submit(job.Submission{Jobs: []job.Spec{web}})
	w.contains(err, `needs a password in the secret "door"`)
	w.done(set("first"))
	w.done(w.Submit(job.Submission{Jobs: []job.Spec{web}}))
	w.done(set("second"))
	w.pass(1)
	if number := w.state.Job("web").Current().Number; number != 1 {
		t.Errorf("a new password has made version %d", number)
	}
	for _, blank := range []string{"", "\n"} {
		_, err = set(blank)
		w.contains(err, `needs a password in the secret "door"`)
	}
}
