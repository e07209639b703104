//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A download for the cache can't read other sandboxes, however its URI is spelled and whichever program fetches it.
func TestCacheSeesNoSandboxes(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "get")
	if err := os.WriteFile(program, []byte("#!/bin/sh\nexec cat \"${1#site://}\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, cluster.Site{Agent: fmt.Sprintf("  fetcher_programs = { site = %q }", program)})
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Shell("victim", "pwd"))
	f.End("victim", "STARTING RUNNING FINISHED")
	file := strings.TrimSpace(f.SandboxFile(c.Agents[0], "victim", "stdout")) + "/stdout"
	shared := func(u *mesos.CommandInfo_URI) { u.Cache, u.OutputFile = proto.Bool(true), proto.String("copy") }
	for _, scheme := range []string{"FILE", "site"} {
		f.Launch(cluster.Shell(scheme, "true", cluster.Fetching(uri(scheme+"://"+file, shared))),
			cluster.Shell(scheme+"-public", "true", cluster.Fetching(uri(scheme+":///etc/passwd", shared))))
		f.End(scheme, "FAILED")
		f.End(scheme+"-public", "STARTING RUNNING FINISHED")
	}
}

// A link in one volume can't make root create the mount point of another one somewhere on the machine.
func TestNoMountPointsOnTheMachine(t *testing.T) {
	t.Parallel()
	public, own, private := t.TempDir(), t.TempDir(), t.TempDir()
	if err := errors.Join(os.MkdirAll(public+"/link/new", 0o755), os.Symlink(private, own+"/link")); err != nil {
		t.Fatal(err)
	}
	f := cluster.Subscribe(t, cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)}))
	for _, runtime := range []string{"", "runc"} {
		f.Launch(cluster.Shell("task"+runtime, "true", byRuntime(runtime), contained(&mesos.ContainerInfo{Volumes: []*mesos.Volume{
			{Mode: mesos.Volume_RW.Enum(), ContainerPath: &public, HostPath: &own},
			{Mode: mesos.Volume_RW.Enum(), ContainerPath: proto.String(public + "/link/new"), HostPath: &own},
		}})))
		f.End("task"+runtime, "FAILED")
		if made, _ := os.ReadDir(private); len(made) > 0 {
			t.Fatalf("runtime %q made %v", runtime, made)
		}
	}
}

// A task can't open a download for the cache, even if it knows the path, which is in a log. No quota would count what it adds to the file, and
// the cache would keep it.
func TestCacheIsClosed(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write(make([]byte, 64<<10))
		<-r.Context().Done()
	}))
	t.Cleanup(server.Close)
	if err := os.Chmod(filepath.Dir(t.TempDir()), 0o755); err != nil { // otherwise, this folder alone would keep tasks out of work_dir
		t.Fatal(err)
	}
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Launch(cluster.Shell("fetcher", "true", cluster.User("nobody"), cluster.Fetching(uri(server.URL+"/file", func(u *mesos.CommandInfo_URI) { u.Cache = proto.Bool(true) }))))
	var found []string
	cluster.Eventually(t, "the download has begun", func() error {
		if found, _ = filepath.Glob(filepath.Join(a.WorkDir(), "fetch/*/*")); len(found) != 1 {
			return errNotYet(fmt.Sprint(found))
		}
		return nil
	})
	if out := f.Output(a, "writer", "(echo more >>"+found[0]+") 2>&1; true", cluster.User("nobody")); !strings.Contains(out, "Permission denied") {
		t.Errorf("the task could write to %s: %q", found[0], out)
	}
}
