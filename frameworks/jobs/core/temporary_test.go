package core

import (
	"fmt"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func (w *world) purgeAll(names ...string) {
	w.Helper()
	w.done(w.Submit(job.Submission{Stop: names, Purge: true}))
	w.pass(40)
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
	w.purgeAll("shop/db")
	w.submit(`job "pr/db" { preview = true; task { command = "db"; volume "d" { name = "own" } volume "o" { name = "original" } } }
		job "pr/web" { preview = true; task { command = "web"; volume "d" { name = "own"; read_only = true } } }`)
	w.pass(20)
	w.purgeAll("pr/db")
	w.equal(w.volumeNames(), "[original own]")
	w.purgeAll("pr/web")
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
