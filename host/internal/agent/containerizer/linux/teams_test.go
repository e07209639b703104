//go:build linux && !cgroups2

package linux_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
)

const showFirstID = "awk '{print $2}' /proc/self/uid_map"

// withRanges returns a rig whose shared range of IDs begins at first. The rig has an image named "plain".
func withRanges(t *testing.T, first uint32) *rig {
	t.Helper()
	r := withRegistry(t, func(c *launcher.Config) {
		c.Privileges.FirstID, c.WorkDir = first, filepath.Dir(c.RuntimeDir)+"/work"
		c.Persistent = &persistent.Store{WorkDir: t.TempDir()}
		if err := os.Chmod(c.Persistent.WorkDir, 0o700); err != nil {
			t.Fatal(err)
		}
	})
	r.addImage(t, "plain", v1.Config{})
	return r
}

// ofTeam returns the spec of a principal's container, which runs as root in a user namespace.
func (r *rig) ofTeam(id, principal, command string) containerizer.Spec {
	s := r.inImage(id, "plain", "root", inNamespace, command)
	s.Principal = principal
	return s
}

func TestPrincipalsHaveTheirOwnIDs(t *testing.T) {
	t.Parallel()
	r := withRanges(t, firstID)
	web := r.result(r.ofTeam("web", "web", showFirstID))
	first, _ := strconv.Atoi(web)
	if db := r.result(r.ofTeam("db", "db", showFirstID)); first < firstID+1<<16 || db == web {
		t.Fatalf("the IDs of two principals begin at %q and %q", web, db)
	}
	if name, err := os.ReadFile(r.config.WorkDir + "/users/" + web); string(name) != "web\n" {
		t.Errorf("the range is recorded for %q: %v", name, err)
	}
	other := withRanges(t, firstID)
	other.expect(other.ofTeam("elsewhere", "web", showFirstID), web)
	asked := r.ofTeam("asked", "web", showFirstID)
	asked.Trust, asked.Labels = asRoot, map[string]string{"user_namespace": "true"}
	r.expect(asked, itoa(firstID))
	r.expect(r.inImage("intruder", "plain", itoa(first+5), asUser, "true"), "failed: of a user namespace")

	host := []containerizer.LocalVolume{{HostPath: r.hostFolder("host"), Path: "/v"}}
	s := r.ofTeam("writer", "web", "umask 077; echo ours >/v/x; echo ready; exec sleep 1000")
	s.LocalVolumes = host
	r.launch(s)
	r.awaitOutput("writer", "ready")
	r.restart()
	if err := r.c.Update(t.Context(), "writer", volumeAt(t, "added"), nil, nil); err != nil {
		t.Fatal(err)
	}
	if got := r.exec(debug("writer", "session", "cat /v/x; stat -c %u /bin/busybox $MESOS_SANDBOX/added; "+showFirstID)); got != "ours\n0\n0\n"+web+"\n" {
		t.Errorf("a session prints %q", got)
	}
	s = r.ofTeam("reader", "db", "cat /v/x 2>&1 | grep -c denied")
	s.LocalVolumes = host
	r.expect(s, "1")

	fetched := r.folder + "/fetched"
	if err := errors.Join(os.WriteFile(fetched, []byte("fetched"), 0o600), os.Chown(fetched, first+65535, 0)); err != nil {
		t.Fatal(err)
	}
	for principal, wanted := range map[string]string{"web": "fetched", "db": "failed: permission denied"} {
		s = r.ofTeam("fetch-"+principal, principal, "cat fetched")
		s.URIs = []containerizer.URI{{Value: fetched}}
		r.expect(s, wanted)
	}
}

// Only two ranges of user IDs are available, so at least two of the three principals hash to the same range. In every pair, each
// principal still gets its own range, and keeps it no matter who launches first after a restart.
func TestRangesOfIDsAreNeverShared(t *testing.T) {
	t.Parallel()
	for _, names := range [][2]string{{"a", "b"}, {"a", "c"}, {"b", "c"}} {
		r := withRanges(t, 1<<31-3<<16)
		one, two := r.result(r.ofTeam("one", names[0], showFirstID)), r.result(r.ofTeam("two", names[1], showFirstID))
		if got := min(one, two) + " " + max(one, two); got != fmt.Sprint(1<<31-2<<16, 1<<31-1<<16) {
			t.Errorf("%q get %s", names, got)
		}
		r.restart()
		r.expect(r.ofTeam("third", "third", "true"), "failed: no range of IDs is left")
		r.expect(r.ofTeam("two-again", names[1], showFirstID), two)
	}
}

// A driver's volume may also be mounted elsewhere, so root in a user namespace must not be able to leave setuid programs in it.
func TestConfinedRootSetsNoBitsInForeignVolumes(t *testing.T) {
	t.Parallel()
	r := withRegistry(t, func(c *launcher.Config) { c.PrivateVolumes = nil })
	r.addImage(t, "plain", v1.Config{})
	const setFileCaps = `set -- $(grep CapBnd /proc/self/status); echo $((0x$2 >> 31 & 1))`
	path := r.addVolume("csi")
	s := r.inImage("writes", "plain", "root", inNamespace, "cp /bin/busybox /v/x; chmod 755 /v/x; chmod u+s /v/x; "+setFileCaps)
	s.Volumes = []containerizer.Volume{{Driver: "folder", Name: "csi", Path: "/v"}}
	if r.expect(s, "0"); describe(path+"/x") != "0 755" {
		t.Errorf("the container has left %s", describe(path+"/x"))
	}
	s = r.inImage("reads", "plain", "root", inNamespace, "chmod 3777 /srv && "+setFileCaps)
	s.Volumes = []containerizer.Volume{{Driver: "folder", Name: "csi", Path: "/v", ReadOnly: true}}
	r.expect(s, "1")
}

// This test uses ramfs in place of NFS, because neither supports ID-mapped mounts.
func TestFileSystemWithoutMappedIDs(t *testing.T) { //nolint:paralleltest // it changes the mounts that other tests compare
	r := withRegistry(t, func(c *launcher.Config) { c.ChownVolumes = true })
	r.addImage(t, "app", v1.Config{User: "app"})
	mount := func(path string) {
		if err := errors.Join(os.MkdirAll(path, 0o700), syscall.Mount("test", path, "ramfs", 0, "mode=700")); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = syscall.Unmount(path, syscall.MNT_DETACH) })
	}
	path := r.addVolume("nfs")
	mount(path)
	if err := os.WriteFile(path+"/data", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	s := r.inImage("volume", "app", "", inNamespace, "cp /bin/busybox /v/x; chmod 755 /v/x; chmod u+s /v/x; stat -c %u /v")
	s.Volumes = []containerizer.Volume{{Driver: "folder", Name: "nfs", Path: "/v"}}
	if r.expect(s, "4321"); describe(path+"/x") != fmt.Sprint(firstID+4321, " 755") {
		t.Errorf("the container has left %s", describe(path+"/x"))
	}

	mount(r.config.Sandboxes)
	r.expect(r.inImage("sandbox", "app", "", inNamespace, "true"), "failed: image_user=false")
}

func TestTaskWithoutItsNamespaceLearnsTheRemedy(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "plain", v1.Config{})
	for user, helps := range map[string]bool{"": true, "root": false} {
		s := r.inImage("c"+user, "plain", user, inNamespace, "true")
		s.Linux.Privileged = true
		if got := r.result(s); !strings.HasPrefix(got, "failed: ") || strings.Contains(got, "image_user=false") != helps {
			t.Errorf("as %q: %s", user, got)
		}
	}
}

// A launch copied the image's files to a draft folder in the volume, and was killed while moving them into place. The
// next launch finishes the move.
func TestInterruptedCopyToVolumeIsFinished(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "plain", v1.Config{})
	path := r.addVolume("half")
	err := errors.Join(os.MkdirAll(path+"/.mezzo-draft/.mezzo-draft", 0o700), os.Mkdir(path+"/deep", 0o755), os.WriteFile(path+"/.mezzo-draft/seed", nil, 0o644))
	if err != nil {
		t.Fatal(err)
	}
	s := r.inImage("next", "plain", "root", inNamespace, "ls -A /data")
	s.Volumes = []containerizer.Volume{{Driver: "folder", Name: "half", Path: "/data"}}
	r.expect(s, "deep seed")
}
