package core

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func (w *world) purgeAll(volumes bool, names ...string) (note string) {
	w.Helper()
	r, err := w.Submit(job.Submission{Stop: names, Purge: true, Volumes: volumes})
	w.done(r, err)
	w.pass(40)
	return r.Note
}

func (w *world) volumeNames() (names []string) {
	for _, v := range w.Transfers.List() {
		names = append(names, v.Name)
	}
	return names
}

func TestPurgedPreviewTakesOnlyItsOwnVolumes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(`job "shop/db" { task { command = "db"; volume "d" { name = "original" } } }`)
	w.pass(20)
	_, err := w.Submit(job.Submission{Stop: []string{"shop/db"}, Purge: true, Volumes: true})
	w.contains(err, "isn't a preview")
	w.equal(w.purgeAll(false, "shop/db"), "")
	w.submit(`job "pr/db" { preview = true; task { command = "db"; volume "d" { name = "own" } volume "o" { name = "original" } } }
		job "pr/web" { preview = true; task { command = "web"; volume "d" { name = "own"; read_only = true } } }`)
	w.pass(20)
	w.contains(w.purgeAll(false, "pr/db", "pr/web"), "`mezzo job stop --purge --volumes pr/db pr/web`")
	w.equal([]any{w.volumeNames(), w.state.Job("pr/db").Stopped}, "[[original own] true]")
	w.equal(w.purgeAll(true, "pr/db"), "")
	w.equal(w.volumeNames(), "[original own]")
	w.equal(w.purgeAll(true, "pr/web"), "deleting the volumes own")
	w.equal(w.volumeNames(), "[original]")
}

func TestJobCannotBecomeAPreview(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(`job "db" { task { command = "db" } }`)
	_, err := w.Submit(w.parse(`job "db" { preview = true; task { command = "db" } }`))
	w.contains(err, "can't become a preview")
}

func (w *world) oneOff(command, more string) {
	w.Helper()
	s := w.parse(fmt.Sprintf(`job "once" { type = "batch"; task { command = %q; %s } }`, command, more))
	s.Jobs[0].OneOff = true
	w.done(w.Submit(s))
	w.pass(10)
}

func TestOneOffThatIsLeftBehindExpires(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.oneOff("true", `volume "a" { name = "borrowed" } volume "b" { name = "scratch-once" }`)
	w.equal(w.volumeNames(), "[borrowed scratch-once]")
	w.time = w.time.Add(10 * time.Minute)
	w.pass(40)
	w.equal([]any{w.state.Jobs(), w.volumeNames()}, "[[] [borrowed]]")
}

func TestOneOffNeverStartsTwice(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.oneOff("migrate", "")
	w.lose(w.state.Instances("once")[0].Host)
	w.pass(60)
	w.equal([]any{w.launches, w.state.Job("once").LastRun().Phase}, "[1 failed]")
}

func TestOneOffGangNeverStartsTwice(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b", "c")
	s := w.parse(`job "once" { type = "batch"; gang = true; count = 2; constraint "hostname" { max_per = 1 }; task { command = "x" } }`)
	s.Jobs[0].OneOff = true
	w.done(w.Submit(s))
	w.pass(10)
	w.lose(w.state.Instances("once")[0].Host)
	w.pass(60)
	if phase := w.state.Job("once").LastRun().Phase; w.launches != 2 || phase != job.Failed {
		t.Errorf("after %d launches, the run is %s; want 2 and failed", w.launches, phase)
	}
}

func TestDetachedJobOutlivesLateRenewal(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	s := w.parse(`job "once" { type = "batch"; task { command = "x" } }`)
	s.Jobs[0].OneOff, s.Jobs[0].Leased = true, true
	w.done(w.Submit(s))
	w.must(w.Runs.RenewLease("once", job.DetachedTime))
	w.must(w.Runs.RenewLease("once", job.LeaseTime))
	for _, want := range []job.Phase{job.Running, job.Failed} {
		w.pass(10)
		w.time = w.time.Add(4 * 24 * time.Hour)
		w.pass(10)
		if got := w.state.Job("once").LastRun().Phase; got != want {
			t.Fatalf("the run is %s, want %s", got, want)
		}
	}
}

func TestOwnSecretsStayWithTheirJob(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	submit := func(name, secret string, oneOff bool, own map[string][]byte) error {
		s := w.parse(fmt.Sprintf(`job %q { type = "batch"; task { command = "x"; secret %q { env = "A" } } }`, name, secret))
		s.Jobs[0].OneOff, s.OwnSecrets = oneOff, own
		_, err := w.Submit(s)
		w.pass(1)
		return err
	}
	own := map[string][]byte{"once:A": []byte("mine"), "lasting:A": []byte("mine"), "db": []byte("mine")}
	w.must(submit("once", "once:A", true, own))
	if got := w.state.Job("once").Current().Secrets["once:A"]; string(got) != "mine" || len(w.state.Secrets) > 0 {
		t.Errorf("the job has %q, and the team has %q", got, w.state.Secrets)
	}
	for why, err := range map[string]error{
		"another job's secret":      submit("other", "once:A", true, nil),
		"a team's secret's name":    submit("other", "db", true, own),
		"a job that is not one-off": submit("lasting", "lasting:A", false, own),
	} {
		if !errors.Is(err, job.ErrInvalid) {
			t.Errorf("%s: got %v", why, err)
		}
	}
}

func TestOwnSecretsAndTheTeams(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	set := func(name string) error {
		_, err := w.Submit(job.Submission{Secrets: map[string][]byte{name: []byte(name + fmt.Sprint(len(w.tasks)))}})
		return err
	}
	w.must(errors.Join(set("db"), set("once:old")))
	s := w.parse(`job "once" { type = "batch"; task { command = "x"; secret "once:A" { env = "A" }; secret "db" { env = "B" } } }`)
	s.Jobs[0].OneOff, s.OwnSecrets = true, map[string][]byte{"once:A": []byte("mine")}
	w.done(w.Submit(s))
	w.pass(1)
	if err := set("once:A"); !errors.Is(err, job.ErrConflict) {
		t.Errorf("setting the job's own secret: got %v", err)
	}
	w.must(errors.Join(set("db"), set("once:old"), set("other:A")))
}

func TestLeasedJobEndsOnlyWithoutItsClient(t *testing.T) {
	t.Parallel()
	for _, renewals := range []int{0, 3} {
		w := newWorld(t, "a")
		s := w.parse(`job "once" { type = "batch"; task { command = "x" } }`)
		s.Jobs[0].OneOff, s.Jobs[0].Leased = true, true
		w.done(w.Submit(s))
		has := func(when string, want job.Phase, tasks int) {
			t.Helper()
			if got := w.state.Job("once").LastRun().Phase; got != want || len(w.tasks) != tasks {
				t.Fatalf("%s, with %d renewals, the run is %s with %d tasks; want %s with %d", when, renewals, got, len(w.tasks), want, tasks)
			}
		}
		for range renewals {
			w.pass(100)
			w.must(w.Runs.RenewLease("once", job.LeaseTime))
		}
		w.pass(100)
		has("during the lease", job.Running, 1)
		if renewals > 0 {
			w.time = w.time.Add(time.Hour)
			w.restart()
			w.pass(100)
			has("after an outage of the schedulers", job.Running, 1)
		}
		w.pass(40)
		has("after the lease", job.Failed, 0)
	}
}
