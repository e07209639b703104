//go:build linux && !cgroups2

package linux_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func isolateFetching(c *launcher.Config) { c.IsolateFetching = true }

// refusal launches a container that must fail, and returns why.
func (r *rig) refusal(spec containerizer.Spec) string {
	r.t.Helper()
	r.c.Launch(r.t.Context(), spec)
	failed := want[containerizer.Failed](r, spec.ID)
	want[containerizer.Cleaned](r, spec.ID)
	return failed.Message
}

func TestIsolatedFetchingOfFiles(t *testing.T) {
	t.Parallel()
	r, _ := withImage(t, nil, isolateFetching)
	left, err := os.CreateTemp("/var/tmp", "left")
	if err != nil {
		t.Fatal(err)
	}
	defer os.Remove(left.Name())
	link := filepath.Join("/run", filepath.Base(left.Name()))
	if err := errors.Join(left.Chmod(0o644), os.Symlink(left.Name(), link)); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(link)
	task := func(id, uri string) containerizer.Spec {
		spec := r.shell(id, "true")
		spec.User, spec.URIs = "nobody", []containerizer.URI{{Value: uri}}
		return spec
	}
	r.runToEnd(task("visible", "file:///etc/passwd"))
	for id, uri := range map[string]string{"plain": left.Name(), "link": link, "missing": "/tmp/missing"} {
		if why := r.refusal(task(id, uri)); !strings.Contains(why, "is hidden from tasks") {
			t.Errorf("%s: %s", id, why)
		}
	}
	image, group := task("image", "file:///etc/passwd"), task("group", "/etc/passwd")
	image.Image = &containerizer.Image{Name: "any"}
	group.Command, group.Idle, group.CommandTask = containerizer.Command{}, true, false
	for _, spec := range []containerizer.Spec{image, group} {
		if why := r.refusal(spec); !strings.Contains(why, "can't fetch the machine's files") {
			t.Errorf("%s: %s", spec.ID, why)
		}
	}
}

// connector is an isolator that can connect a container before its downloads.
type connector struct {
	*recorder

	abilities []isolator.Ability
}

func (c *connector) Can(a isolator.Ability) bool { return slices.Contains(c.abilities, a) }

// emptyNetwork returns the path of a network namespace that reaches nothing.
func emptyNetwork(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "network")
	err := kernel.OnOwnThread(func() error {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			return err
		}
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		return unix.Mount("/proc/thread-self/ns/net", path, "", unix.MS_BIND, "")
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(path, unix.MNT_DETACH) })
	return path
}

// A download for a task with its own network never falls back to the machine's network. It also never uses a cached file
// that came from the machine's network, or that another principal downloaded.
func TestIsolatedFetchingFromServers(t *testing.T) { //nolint:paralleltest // it changes the mounts that other tests compare
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	defer server.Close()
	calls := &journal{}
	network := &connector{newRecorder("network", calls), []isolator.Ability{isolator.CanConnectEarly}}
	r := newRig(t, isolateFetching, func(c *launcher.Config) {
		c.CacheFolder, c.CacheSize = filepath.Join(filepath.Dir(c.Sandboxes), "cache"), 1<<20
		c.Isolators = []containerizer.IsolatorInstance{{Name: "network", Isolator: network}}
	})
	task := func(id, principal string, networks ...isolator.Network) containerizer.Spec {
		spec := r.shell(id, "true")
		spec.User, spec.Principal, spec.Networks = "nobody", principal, networks
		spec.URIs = []containerizer.URI{{Value: server.URL + "/file", Cache: true}}
		return spec
	}
	for _, spec := range []containerizer.Spec{task("first", "web"), task("cached", "web"), task("other", "lab")} {
		r.runToEnd(spec)
	}

	network.plan.Namespaces = []isolator.Namespace{{Type: isolator.NetworkNamespace, Path: emptyNetwork(t)}}
	network.plan.Networks = []isolator.NetworkAddresses{{Network: "blue"}}
	if why := r.refusal(task("own", "web", isolator.Network{Name: "blue"})); !strings.Contains(why, "reaches only what its task can") {
		t.Errorf("in its own network: %s", why)
	}
	if got := calls.about("own"); !slices.Equal(got, []string{"network.Prepare", "network.Cleanup"}) {
		t.Errorf("the isolator got the calls %q", got)
	}

	network.abilities = nil
	if why := r.refusal(task("late", "web", isolator.Network{Name: "blue"})); !strings.Contains(why, "none of its isolators connects") {
		t.Errorf("with an isolator that lacks the ability: %s", why)
	}
	if n := requests.Load(); n != 2 {
		t.Errorf("the server got %d requests, want one of each principal on the machine's network", n)
	}
}
