//go:build linux

package e2e

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// killImageStore kills the plugin that stores an agent's images.
func killImageStore(t *testing.T, a *cluster.Agent) {
	t.Helper()
	all, err := leak.Descendants(a.PID())
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		if program, _, _ := strings.Cut(p.Command, " "); filepath.Base(program) == "isolator-linux" {
			if err := syscall.Kill(p.PID, syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("the agent has no isolator-linux: %v", all)
}

// The plugin's next process repeats an interrupted pull, and keeps the images of running tasks until those end.
func TestRuntimeKilledWhilePulling(t *testing.T) {
	t.Parallel()
	var stall atomic.Bool
	reached, abandoned := make(chan struct{}), make(chan struct{})
	host := serveRegistry(t, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.URL.Path, "/blobs/") && stall.Swap(false) {
				close(reached)
				<-r.Context().Done()
				close(abandoned)
				return
			}
			h.ServeHTTP(w, r)
		})
	})
	used := push(t, host+"/used", busybox(t, v1.Config{}, file{name: "motd", content: "still here\n", mode: 0o644}))
	pulled := push(t, host+"/pulled", busybox(t, v1.Config{}, file{name: "other"}))
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Shell("running", "echo written >/new; sleep 1000", inImage(used)))
	f.Await("running", mesos.TaskState_TASK_RUNNING)
	stall.Store(true)
	f.Launch(cluster.Shell("pulling", "test -e /other", inImage(pulled)))
	<-reached
	killImageStore(t, a)
	<-abandoned // mezzo-fetch has ended with the plugin
	f.End("pulling", "STARTING RUNNING FINISHED")
	awaitImageFiles(t, a, "containers", 1)
	prune := func(layers int) {
		t.Helper()
		cluster.Eventually(t, "only the layers in use are left", func() error {
			call := []byte(`{"type": "PRUNE_IMAGES", "prune_images": {}}`)
			if r := cluster.Ask(t, http.MethodPost, a.Address, "/api/v1", "application/json", call); r.Status != http.StatusOK {
				t.Fatalf("PRUNE_IMAGES: %v", r)
			}
			if found, _ := filepath.Glob(a.WorkDir() + "/images/layers/*"); len(found) != layers {
				return fmt.Errorf("there are %d layers, want %d", len(found), layers)
			}
			return nil
		})
	}
	prune(2)
	if r := c.Mezzo("exec", "running", "--", "cat", "/motd", "/new"); r.Stdout != "still here\nwritten\n" {
		t.Errorf("the running task's files: %s", r)
	}
	f.Kill("running", 0)
	awaitNoRoots(t, a)
	prune(0)
	awaitImageFiles(t, a, "staging", 0)
}
