package scheduler

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
)

// Two teams ask for the same route before either submission is stored. Only the first team's claim on the route can stop the second.
func TestTeamsThatSubmitAtOnceDoNotShareARoute(t *testing.T) {
	t.Parallel()
	s, err := store.Open(store.Options{Dir: t.TempDir(), API: "api", Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	defer s.Close()
	doors := &Doors{Store: s}
	first, second := &claim{&Team{Name: "first", Doors: doors}}, &claim{&Team{Name: "second", Doors: doors}}
	web := job.Submission{Jobs: []job.Spec{{Name: "web", Routes: []job.Route{{Host: "shop.test", Path: "/"}}}}}
	must(t, first.take(web))
	if err := second.take(web); !errors.Is(err, job.ErrConflict) {
		t.Errorf("the second team gets %v", err)
	}
	first.release() // as if the first team's job had then been rejected
	must(t, second.take(web))
}

func TestLargeDeliveryTakesSeveralSessions(t *testing.T) {
	t.Parallel()
	d := delivery{signals: []string{"SIGHUP"}}
	for n, size := range []int{job.MaxDoorPart, job.MaxSize, 1, job.MaxSize} {
		d.files = append(d.files, job.RenderedFile{Path: fmt.Sprint("file", n), Content: strings.Repeat("x", size)})
	}
	got := ""
	for _, arguments := range d.commands() {
		got += strings.ReplaceAll(fmt.Sprintf("%q", arguments[1:]), "x", "")
	}
	if want := `["" "file0" ""]["" "file1" "" "file2" ""]["SIGHUP" "file3" ""]`; got != want {
		t.Errorf("got %s", got)
	}
}
