//go:build linux

package image_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// waitingPulls returns how many pulls wait for a lock on one of the store's staging folders.
func waitingPulls(folder string) (n int) {
	locks, _ := os.ReadFile("/proc/locks")
	all, _ := filepath.Glob(filepath.Join(folder, "staging", "*"))
	for _, staging := range all {
		var s unix.Stat_t
		if unix.Stat(staging, &s) == nil {
			n += len(regexp.MustCompile(fmt.Sprintf(`-> FLOCK .*:%d `, s.Ino)).FindAll(locks, -1))
		}
	}
	return n
}

// together returns a function that blocks until it has been called n times.
func together(ctx context.Context, n int32) func() {
	var calls atomic.Int32
	all, arrived := context.WithCancel(ctx)
	return func() {
		if calls.Add(1) == n {
			arrived()
		}
		<-all.Done()
	}
}

// A tenant can abort pull after pull just before the end of a layer, so others must wait for only one of them.
func TestAbortedPull(t *testing.T) {
	t.Parallel()
	h, folder := newHub(t), t.TempDir()
	names := []string{h.push("first", "base"), h.push("second", "base"), h.push("third", "base")}
	patient, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	reached, both := make(chan struct{}), together(patient, 2)
	h.answer(func(_ http.ResponseWriter, r *http.Request) bool {
		switch {
		case r.Method != http.MethodGet || !h.isLayer(path.Base(r.URL.Path)):
		case path.Dir(r.URL.Path) == "/v2/first/blobs":
			close(reached)
			<-r.Context().Done()
		default:
			both()
		}
		return false
	})
	s, ended := open(t, folder), make(chan error, len(names))
	pull := func(ctx context.Context, name string) {
		_, err := s.Pull(ctx, name, image.Request{Name: name}, func(string) {})
		ended <- err
	}
	first, kill := withCancel(t)
	go pull(first, names[0])
	<-reached
	go pull(patient, names[1])
	go pull(patient, names[2])
	for waitingPulls(folder) < 2 && patient.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	kill(errors.New("killed"))
	mustFail(t, "the first pull", <-ended, "killed")
	if err := errors.Join(<-ended, <-ended); err != nil {
		t.Error(err)
	}
	checkLeftovers(t, s, folder)
}

// Every pull of an appc image downloads it, so none waits for another.
func TestAppcPullsDontWait(t *testing.T) {
	t.Parallel()
	patient, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	images, both := newShelf(t), together(patient, 2)
	images.add(t, "/app-latest-linux-"+runtime.GOARCH+".aci", `{"name": "app"}`, "rootfs/app")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		both()
		images.Config.Handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	s := open(t, t.TempDir(), func(c *image.Config) { c.Sources.AppcPrefix = server.URL + "/" })
	var pulls sync.WaitGroup
	for _, labels := range []map[string]string{nil, {"os": "linux"}} {
		pulls.Go(func() {
			if _, err := s.Pull(patient, fmt.Sprint(len(labels)), image.Request{Name: "app", Appc: &image.Appc{Labels: labels}}, func(string) {}); err != nil {
				t.Error(err)
			}
		})
	}
	pulls.Wait()
}
