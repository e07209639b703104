//go:build unix

package logship

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/logger"
)

// A tenant can leave thousands of containers with unsent output. Their labels must not slow down a restart. The test counts
// allocations, so it isn't parallel.
func TestRecoverSkipsLabels(t *testing.T) {
	const containers = 20
	folder, log, labels := t.TempDir(), slog.New(slog.DiscardHandler), map[string]string{}
	for i := range 4000 {
		labels[strconv.Itoa(i)] = ""
	}
	ended, end := context.WithCancel(t.Context())
	end()
	s := New(stuck{}, folder, log)
	for i := range containers {
		if err := s.Follow(ended, logger.Container{ID: strconv.Itoa(i), Labels: labels}, "", folder); err != nil {
			t.Fatal(err)
		}
	}
	s.Wait()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	ids := s.Recover(ended)
	s.Wait()
	runtime.ReadMemStats(&after)
	if n := (after.TotalAlloc - before.TotalAlloc) / containers; n > 20<<10 || len(ids) != containers {
		t.Errorf("recovering %d containers allocated %d bytes for each", len(ids), n)
	}
}

// The agent decodes and encodes the labels for each piece of output, even a single byte. Thousands of tiny ones would starve its other work.
func TestManyTinyLabels(t *testing.T) {
	t.Parallel()
	sandbox, labels, to := t.TempDir(), map[string]string{}, &store{}
	shell(t, sandbox, "printf a >stdout")
	for i := range 4000 {
		labels[strconv.Itoa(i)] = ""
	}
	s := New(to, t.TempDir(), slog.New(slog.DiscardHandler))
	if err := s.Follow(t.Context(), logger.Container{ID: "c", Labels: labels}, "", sandbox); err != nil {
		t.Fatal(err)
	}
	s.End("c")
	if s.Wait(); len(to.labels) != 256 {
		t.Errorf("the logger got %d labels, want 256", len(to.labels))
	}
}

// While one container's labels are being decoded, the principal's other containers wait. Those of other principals don't.
func TestLabelsAreDecodedInTurn(t *testing.T) {
	t.Parallel()
	sandbox := t.TempDir()
	shell(t, sandbox, "printf a >stdout")
	synctest.Test(t, func(t *testing.T) {
		to := choosy{calls: make(chan string, 2)}
		s := New(to, t.TempDir(), slog.New(slog.DiscardHandler))
		t.Cleanup(s.Wait)
		done, _ := s.decoding.Take(t.Context(), "mallory", 1)
		defer done()
		for _, name := range []string{"mallory", "bystander"} {
			if err := s.Follow(t.Context(), logger.Container{ID: name, Labels: map[string]string{"a": "b"}}, name, sandbox); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		if n := len(to.calls); n != 1 || <-to.calls != "bystander" {
			t.Errorf("the logger got %d calls, want only the bystander's", n)
		}
	})
}

func TestLabelsFromEarlierRelease(t *testing.T) {
	t.Parallel()
	sandbox, folder, to := t.TempDir(), t.TempDir(), &store{}
	shell(t, sandbox, `printf a >stdout; printf '{"container":{"ID":"c","Labels":{"team":"web"}},"sandbox":"%s",`+
		`"streams":[{"stream":"stdout"},{"stream":"stderr"}]}' "$PWD" >`+folder+"/c.json")
	s := New(to, folder, slog.New(slog.DiscardHandler))
	for _, id := range s.Recover(t.Context()) {
		s.End(id)
	}
	if s.Wait(); string(to.data) != "a" || to.labels["team"] != "web" {
		t.Errorf("the logger got %q with the labels %v", to.data, to.labels)
	}
}

// A tenant can block all of its calls by keeping its output files locked. Its removed containers must not pile up behind those: nobody is
// charged for them.
func TestRemovedContainersStopWaiting(t *testing.T) {
	t.Parallel()
	busy, folder := t.TempDir(), t.TempDir()
	shell(t, busy, "printf a >stdout")
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		s := New(stuck{}, folder, slog.New(slog.DiscardHandler))
		defer s.Wait()
		defer stop()
		follow := func(id, sandbox string) {
			if err := s.Follow(ctx, logger.Container{ID: id}, "mallory", sandbox); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			s.End(id)
		}
		for i := range maxCalls {
			follow(strconv.Itoa(i), busy)
		}
		follow("kept", busy)
		follow("removed", filepath.Join(busy, "missing"))
		time.Sleep(2 * failingPause)
		for id, want := range map[string]bool{"kept": true, "removed": false} {
			if _, err := os.Stat(filepath.Join(folder, id+".json")); (err == nil) != want {
				t.Errorf("container %s is still followed: %v, want %v", id, err == nil, want)
			}
		}
	})
}

// Containers get their slots in the order in which they asked, however long they wait. Otherwise, the output of some might never be sent.
func TestWaitingContainersKeepTheirOrder(t *testing.T) {
	t.Parallel()
	sandbox := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		slots, served := make(chan struct{}, 1), make(chan int, 2)
		slots <- struct{}{}
		for i := range cap(served) {
			j := &job{record: record{Sandbox: sandbox}, calls: slots}
			go func() {
				j.takeSlot()
				served <- i
			}()
			time.Sleep(failingPause * 2 / 3) // so only the first one has checked its sandbox
		}
		for want := range cap(served) {
			<-slots
			if got := <-served; got != want {
				t.Errorf("container %d was served, but container %d was next", got, want)
			}
		}
	})
}
