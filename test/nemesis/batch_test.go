//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// arraySize is the count in testdata/frames.hcl.
const arraySize = 4

// arrays runs one array after the other. Each has an upload of its own, with the script that its indexes run.
type arrays struct {
	*game

	// rendered records which indexes have done their work. The key "3/0" stands for index 0 of array 3.
	rendered sync.Map
	// unfinished says what the current array waits for. It's nil after the last one.
	unfinished atomic.Pointer[string]
}

func (a *arrays) start() {
	a.records.HandleFunc("/array", func(_ http.ResponseWriter, r *http.Request) {
		a.rendered.Store(r.FormValue("index"), true)
		a.note("array", a.now(), nil)
	})
	file := cluster.Write(a.t, a.dir, "frames.hcl", string(content(a.t, jobPath("frames"))))
	must(a.t, os.Mkdir(filepath.Join(a.dir, "code"), 0o755))
	a.waitFor("its start")
	a.client(func(ctx context.Context) {
		for number := 1; number == 1 || a.pause(time.Second); number++ {
			a.submitArray(ctx, file, number)
			a.awaitArray(ctx, number)
		}
		a.unfinished.Store(nil)
	})
}

func (a *arrays) waitFor(what string) { a.unfinished.Store(&what) }

// submitArray tries until the scheduler has accepted an array.
func (a *arrays) submitArray(ctx context.Context, file string, number int) {
	script := fmt.Sprintf(`sleep 5; wget -qO- "$records/array?index=%d/$MEZZO_INDEX"`, number)
	if err := os.WriteFile(filepath.Join(a.dir, "code", "render.sh"), []byte(script), 0o644); err != nil {
		a.t.Error(err)
	}
	for ctx.Err() == nil {
		from := a.now()
		_, err := a.members[lab].mezzo(ctx, "job", "run", "--detach", file)
		a.note("uploads", from, err)
		if err == nil {
			return
		}
		a.waitFor(err.Error())
		_ = backoff.Sleep(ctx, 3*time.Second)
	}
}

// awaitArray waits for the end of an array, and checks it. Each array is a version of the same job.
func (a *arrays) awaitArray(ctx context.Context, number int) {
	for backoff.Sleep(ctx, 2*time.Second) == nil {
		s, err := a.members[lab].status(ctx, "frames")
		if err != nil || len(s.Runs) == 0 {
			a.waitFor(fmt.Sprint("its status: ", err))
			continue
		}
		run := s.Runs[len(s.Runs)-1]
		if run.Version < number || run.Phase.Active() {
			a.waitFor(fmt.Sprintf("%+v %s", run, s.Waiting))
			continue
		}
		if run.Phase != job.Succeeded {
			a.breach(runsCount, "array %d ended as %+v", number, run)
		}
		for index := range arraySize {
			if _, found := a.rendered.Load(fmt.Sprint(number, "/", index)); !found {
				a.breach(runsCount, "index %d of array %d has never done its work", index, number)
			}
		}
		return
	}
}

func (a *arrays) judge() {}

func (a *arrays) whole(_ context.Context, since time.Duration) error {
	if err := a.succeeded(since, "array"); err != nil {
		return errors.Join(err, a.finish(a.t.Context()))
	}
	return nil
}

func (a *arrays) finish(context.Context) error {
	if what := a.unfinished.Load(); what != nil {
		return fmt.Errorf("the array waits: %s", *what)
	}
	return nil
}

// gangSize is the count in testdata/train.hcl.
const gangSize = 2

// gang is the lab team's gang job, which never ends. It fits only by borrowing from the shop team, which sometimes
// takes its resources back.
type gang struct{ *game }

func (g *gang) start() {
	g.records.HandleFunc("/gang", func(http.ResponseWriter, *http.Request) { g.note("gang starts", g.now(), nil) })
	g.members[lab].start("train")
	g.client(func(ctx context.Context) {
		for number := int64(1); g.pause(time.Minute); number++ {
			from := g.now()
			g.note("reclaims", from, g.members[shop].submit(ctx, "reclaim", number, job.Submission{}))
		}
	})
}

func (g *gang) judge() {}

func (g *gang) whole(ctx context.Context, _ time.Duration) error {
	s, err := g.members[lab].status(ctx, "train")
	if err != nil {
		return err
	}
	running := slices.DeleteFunc(s.Instances, func(i *job.Instance) bool { return i.Phase != job.Running })
	if len(running) != gangSize {
		return fmt.Errorf("%d instances of the gang run: %s %+v", len(running), s.Waiting, s.Runs)
	}
	if !slices.ContainsFunc(running, func(i *job.Instance) bool { return i.Borrowed }) {
		return errors.New("the gang runs without borrowing")
	}
	return g.succeeded(0, "gang starts")
}

// finish returns an error until the latest "reclaim" job has succeeded. The shop team runs that job to take its resources back.
func (g *gang) finish(ctx context.Context) error {
	if g.succeeded(0, "reclaims") != nil {
		return nil // the test run ended before any reclaim job was submitted
	}
	s, err := g.members[shop].status(ctx, "reclaim")
	if err == nil && s.Runs[len(s.Runs)-1].Phase != job.Succeeded {
		return fmt.Errorf("the job that takes the room back hasn't succeeded: %s %+v", s.Waiting, s.Runs[len(s.Runs)-1])
	}
	return err
}
