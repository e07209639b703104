//go:build linux && !cgroups2

package linux_test

import (
	"archive/tar"
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// firstID is the user ID on the machine that root in a user namespace maps to.
const firstID = 0x70000000

// entry is a file in a layer. A folder's name ends with a slash, and a symlink's content starts with an arrow (->).
type entry struct {
	name, content string
	mode          int64
	owner         int
}

// stockFiles returns an image's files: busybox, a setuid su, and accounts. Some of the accounts use IDs that also exist on the machine.
func stockFiles(t *testing.T) []entry {
	t.Helper()
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		t.Fatalf("this test needs Debian's busybox-static: %v", err)
	}
	list, err := exec.Command("/bin/busybox", "--list").Output()
	if err != nil {
		t.Fatal(err)
	}
	all := []entry{
		{"bin/busybox", string(busybox), 0o755, 0},
		{"bin/su", string(busybox), 0o4755, 0},
		{"etc/passwd", "root::0:0::/root:/bin/sh\napp:x:4321:4321::/home/app:/bin/sh\nlow:x:1:2::/low:/bin/sh\nsly:x:0:0::/:/bin/sh\n" +
			"nobody:x:99:99::/:/bin/sh\nwraps:x:4294967296:4322::/:/bin/sh\n", 0o644, 0},
		{"etc/group", "root:x:0:\nwheel:x:10:root\napp:x:4321:\nextra:x:5000:app\nother:x:5001:\n", 0o644, 0},
		{"data/", "", 0o750, 4321},
		{"data/seed", "seed\n", 0o640, 4321},
		{"data/deep/", "", 0o2755, 0},
		{"data/deep/tool", "#!", 0o6755, 0},
		{"data/link", "-> /etc/passwd", 0o777, 4321},
		{"srv/", "", 0o755, 0},
	}
	for applet := range strings.FieldsSeq(string(list)) {
		if applet != "busybox" && applet != "su" {
			all = append(all, entry{"bin/" + applet, "-> busybox", 0o777, 0})
		}
	}
	return all
}

func layerOf(t *testing.T, entries []entry) v1.Layer {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, e := range entries {
		h := &tar.Header{Name: e.name, Mode: e.mode, Uid: e.owner, Gid: e.owner, Size: int64(len(e.content))}
		if to, ok := strings.CutPrefix(e.content, "-> "); ok {
			h.Typeflag, h.Linkname, h.Size = tar.TypeSymlink, to, 0
		}
		if err := w.WriteHeader(h); err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(w, e.content[:h.Size]); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return static.NewLayer(b.Bytes(), types.DockerUncompressedLayer)
}

// ownNetworks is an isolator that gives a network namespace to each container with "network" in its ID.
type ownNetworks struct{ *recorder }

func (i ownNetworks) Prepare(ctx context.Context, s isolator.Spec) (isolator.Plan, error) {
	plan, err := i.recorder.Prepare(ctx, s)
	if strings.Contains(s.Container.ID, "network") {
		plan.Namespaces = []isolator.Namespace{{Type: isolator.NetworkNamespace}}
	}
	return plan, err
}

// withRegistry returns a rig that can pull the images from addImage, and mount the volumes from addVolume.
func withRegistry(t *testing.T, change ...func(*launcher.Config)) *rig {
	t.Helper()
	return newRig(t, append([]func(*launcher.Config){func(c *launcher.Config) {
		folder := filepath.Dir(c.RuntimeDir)
		c.Images = &isolator.ImageSettings{
			Folder: filepath.Join(folder, "images"), Registry: t.TempDir(), MaxSize: 1 << 30, MaxFiles: 10000,
		}
		c.Privileges.FirstID, c.Volumes = firstID, folderPlugin(filepath.Join(folder, "volumes"))
		c.PrivateVolumes = func(string) bool { return true }
		c.Isolators = []containerizer.IsolatorInstance{{Name: "networks", Isolator: ownNetworks{newRecorder("networks", &journal{})}}}
	}}, change...)...)
}

// addImage adds an image with stockFiles, and more layers on top.
func (r *rig) addImage(t *testing.T, image string, config v1.Config, layers ...[]entry) {
	t.Helper()
	all := []v1.Layer{layerOf(t, stockFiles(t))}
	for _, l := range layers {
		all = append(all, layerOf(t, l))
	}
	made, err := mutate.AppendLayers(empty.Image, all...)
	if err == nil {
		made, err = mutate.Config(made, config)
	}
	if err == nil {
		err = tarball.WriteToFile(filepath.Join(r.config.Images.Registry, image+":latest.tar"), name.MustParseReference("any"), made)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// addVolume makes an empty volume, and returns its path on the machine. As with real drivers, only root can enter the parent folder.
func (r *rig) addVolume(volume string) string {
	r.t.Helper()
	path := filepath.Join(r.folder, "volumes", volume)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		r.t.Fatal(err)
	}
	if err := os.Mkdir(path, 0o755); err != nil {
		r.t.Fatal(err)
	}
	return path
}

// inImage returns the spec of a container with an image. If user is empty, the container runs as the image's user.
func (r *rig) inImage(id, image, user string, trust containerizer.Trust, command string) containerizer.Spec {
	s := r.shell(id, command)
	s.Image, s.User, s.Trust = &containerizer.Image{Name: image}, user, trust
	if user == "" {
		s.User, s.ImageUser = "root", true
	}
	return s
}

// result returns the output of a container, or why it couldn't start.
func (r *rig) result(s containerizer.Spec) string {
	r.t.Helper()
	if err := r.c.Launch(r.t.Context(), s); err != nil {
		r.t.Fatal(err)
	}
	if failed, ok := r.next(s.ID).(containerizer.Failed); ok {
		want[containerizer.Cleaned](r, s.ID)
		return "failed: " + failed.Message
	}
	r.end(s.ID)
	return strings.Join(strings.Fields(r.read(s.ID, "stdout")), " ")
}

// expect runs a container and checks the result. wanted is either the whole output, or "failed: " followed by part of the error.
func (r *rig) expect(s containerizer.Spec, wanted string) {
	r.t.Helper()
	got := r.result(s)
	reason, fails := strings.CutPrefix(wanted, "failed: ")
	if got != wanted && (!fails || !strings.HasPrefix(got, "failed: ") || !strings.Contains(got, reason)) {
		stderr, _ := os.ReadFile(filepath.Join(s.Sandbox, "stderr"))
		r.t.Errorf("%s:\n got %q\nwant %q\n%s", s.ID, got, wanted, stderr)
	}
}
