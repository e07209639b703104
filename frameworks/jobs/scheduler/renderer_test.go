package scheduler

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
)

func TestChangesSettleBeforeTheyAreRendered(t *testing.T) {
	t.Parallel()
	// Each letter is one check of the endpoints, and a new letter means that they have changed. A capital letter marks a
	// check at which the templates are rendered.
	for _, rounds := range []string{
		"aaaaaaaaaaaaaaaaaaaabbbbbBbbb",
		"abbbbaaaaaaaaaaaaaaaaaa",
		"abbbcccccCcc",
		"abcdefghijklmnopQrstuv",
	} {
		w, now, got := &watch{rendered: "a", seen: "a"}, time.Unix(0, 0), ""
		for _, tag := range strings.Split(strings.ToLower(rounds), "") {
			if now = now.Add(templateRound); w.due(tag, now) {
				w.rendered, tag = tag, strings.ToUpper(tag)
			}
			got += tag
		}
		if got != rounds {
			t.Errorf("got %s, want %s", got, rounds)
		}
	}
}

func TestRenderedFilesAreLimited(t *testing.T) {
	t.Parallel()
	large := job.File{Content: `%{ for n in [1, 2, 3, 4] }` + strings.Repeat("x", 10<<10) + `%{ endfor }`, Template: true}
	v := &job.Version{Spec: job.Spec{Task: job.Task{FileBlocks: []job.File{large, large}}}}
	for room, want := range map[int]string{maxRendered: "40960 |0 : the job's templates make more than 64 KiB|", 100: "0 : the team's templates"} {
		got := ""
		for _, f := range (&renderer{room: room}).evaluate(t.Context(), v, nil) {
			got += fmt.Sprint(len(f.Content), " ", f.Problem, "|")
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestWhenADeliveryHasFailedForGood(t *testing.T) {
	t.Parallel()
	away, unhandled := errors.New("bad gateway"), refusedError{errors.New(jobproto.Unhandled + "SIGHUP")}
	for _, test := range []struct {
		err       error
		unmet     job.Condition
		connected bool
		attempts  int // the number of attempts, a minute apart, until the failure is final; 0 means never
	}{
		{refusedError{errors.New("not allowed")}, job.Ready, true, 3},
		{unhandled, 0, true, 3},
		{unhandled, job.Ready, true, 6},
		{away, 0, true, 6},
		{away, 0, false, 0},
	} {
		d, attempts := &delivery{instance: &job.Instance{Unmet: test.unmet}}, 0
		for n := 1; n < 20 && attempts == 0; n++ {
			if _, final := d.recordAttempt(test.err, time.Unix(int64(60*n), 0), test.connected); final {
				attempts = n
			}
		}
		if attempts != test.attempts {
			t.Errorf("%+v: it's final after %d attempts", test, attempts)
		}
	}
}
