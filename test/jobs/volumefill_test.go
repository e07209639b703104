//go:build linux

package jobs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// An upload's files are copied into a volume only while the volume is empty, and the task's user can change those files.
// The volume's name gets the prefix that the shipped policy gives the team.
func TestVolumeIsFilledOnce(t *testing.T) {
	t.Parallel()
	s, image := newTemplateSite(t, "crun"), pushImage(t, v1.Config{User: "app"})
	for name, settings := range map[string]string{"own": "", "crun": `user = "nobody";  labels = { runtime = "crun" }`} {
		folder := t.TempDir()
		must(t, os.Mkdir(filepath.Join(folder, "inner"), 0o755))
		run := func(text string, notes ...string) (id string) {
			cluster.Write(t, folder, "inner/log", text+"\n")
			says(t, s.run(name, fmt.Sprintf(`task {
				image = %q;  %s
				command = "echo started >>/data/inner/log && echo >/data/new && exec sleep 1000"
				upload %q { path = "/data" }
				volume "/data" {;  name = %q;  team_prefix = true;  size = "16MiB";  }
			}
			update { healthy_for = "1s" }`, image, settings, folder, name)), 0, notes...)
			return s.serving(name, 1).Instances[0].ID
		}
		first := run("first")
		if run("changed", "has changed since it filled the volume") != first {
			t.Error("files that the volume doesn't get have replaced the instance")
		}
		says(t, s.exec(first, "cat", "/data/inner/log"), 0, "first\nstarted\n")
		says(t, s.mezzo("job", "stop", name), 0)
		says(t, s.exec(run("second"), "cat", "/data/inner/log"), 0, "first\nstarted\nstarted\n")
		says(t, s.cluster.Mezzo("volumes", "local"), 0, "web-"+name)
	}
}

// A batch job sends its upload with every run. The upload replaces the files of an unmodified volume only if sync is set.
func TestVolumeIsUpdatedOnlyWithSync(t *testing.T) {
	t.Parallel()
	s, image := newTemplateSite(t, "crun"), pushImage(t, v1.Config{User: "app"})
	for name, settings := range map[string]string{"own": "", "crun": `user = "nobody";  labels = { runtime = "crun" }`} {
		folder := t.TempDir()
		run := func(text string, sync bool, want string) {
			cluster.Write(t, folder, "conf", text+"\n")
			says(t, s.run(name, fmt.Sprintf(`type = "batch"
			task {
				image = %q;  %s
				command = "grep %s /data/conf"
				upload %q {;  path = "/data";  sync = %t;  }
				volume "/data" {;  name = %q;  team_prefix = true;  size = "16MiB";  }
			}`, image, settings, want, folder, sync, name)), 0)
		}
		run("first", false, "first")
		run("second", false, "first")
		run("third", true, "third")
	}
}

// A volume follows its upload file by file, and a conflict fails the deployment.
// That holds for a folder and a single file, in both runtimes.
func TestVolumeFollowsItsUpload(t *testing.T) {
	t.Parallel()
	s, image := newTemplateSite(t, "crun"), pushImage(t, v1.Config{User: "app"})
	for name, settings := range map[string]string{"own": "", "crun": `user = "nobody";  labels = { runtime = "crun" }`} {
		folder, alone := t.TempDir(), t.TempDir()
		run := func(text string, code int, notes ...string) (id string) {
			cluster.Write(t, folder, "conf", text+"\n")
			file := cluster.Write(t, alone, "state", text+"\n")
			says(t, s.run(name, fmt.Sprintf(`task {
				image = %q;  %s
				command = "exec sleep 1000"
				upload %q {;  path = "/data";  sync = true;  }
				volume "/data" {;  name = %q;  team_prefix = true;  size = "16MiB";  }
				upload %q {;  path = "/state";  sync = true;  }
				volume "/state" {;  name = "%[4]s-file";  team_prefix = true;  size = "16MiB";  }
			}
			update {;  healthy_for = "0s";  max_failures = 1;  }`, image, settings, folder, name, file)), code, notes...)
			return s.serving(name, 1).Instances[0].ID
		}
		says(t, s.exec(run("first", 0), "sh", "-c", "echo cache >/data/cache"), 0)
		id := run("second", 0)
		says(t, s.exec(id, "cat", "/data/conf", "/data/cache", "/state"), 0, "second\ncache\nsecond\n")
		says(t, s.exec(id, "sh", "-c", "echo row >>/state"), 0)
		id = run("third", 1, "both you and a service have changed state", "Then deploy again")
		says(t, s.exec(id, "cat", "/data/conf", "/state"), 0, "second\nsecond\nrow\n")
	}
}

// A service writes to its folder, and then fails because its configuration is wrong. The next run delivers the corrected one.
func TestCorrectedFolderReachesAFailedJob(t *testing.T) {
	t.Parallel()
	s, image, folder := newTemplateSite(t), pushImage(t, v1.Config{}), t.TempDir()
	body := fmt.Sprintf(`task {
		image = %q
		command = "echo 1 >/data/pid; grep -q good /data/conf && exec sleep 1000"
		upload %q {;  path = "/data";  sync = true;  }
		volume "/data" {;  name = "conf";  team_prefix = true;  size = "16MiB";  }
	}
	update { healthy_for = "1s" }`, image, folder)
	cluster.Write(t, folder, "conf", "typo\n")
	says(t, s.run("web", body), 1)
	cluster.Write(t, folder, "conf", "good\n")
	says(t, s.run("web", body), 0)
}

// If root fills a volume, the files belong to the owner that the upload block names. The owner in a file block is applied too.
func TestFilesGetTheirOwner(t *testing.T) {
	t.Parallel()
	s, image, folder := newTemplateSite(t), pushImage(t, v1.Config{}), t.TempDir()
	says(t, s.run("root", fmt.Sprintf(`task {
		image = %q
		command = "exec sleep 1000"
		upload %q {;  path = "/data";  owner = "4321:7";  }
		volume "/data" {;  name = "empty";  team_prefix = true;  size = "16MiB";  }
		file "/key" {;  content = "x";  mode = "0400";  owner = "4321:8";  }
	}
	update { healthy_for = "0s" }`, image, folder)), 0)
	says(t, s.exec(s.serving("root", 1).Instances[0].ID, "stat", "-c", "%u:%g", "/data", "/key"), 0, "4321:7\n4321:8\n")
}

// A writable file that a Compose service mounts is either stored in a volume or mounted as a read-only copy. A deployed
// job keeps the method that it already uses. A team without local volumes gets a copy.
func TestWhereAComposeFileIsKept(t *testing.T) {
	t.Parallel()
	const inCopy, inVolume = "to write to it, mount a folder", "is kept in the volume"
	s, dir := startSharedSite(t), t.TempDir()
	s.join("")
	cluster.Write(t, dir, "conf", "x")
	check := func(verb, name string, scale int, mode, want string) {
		t.Helper()
		text := fmt.Sprintf("{name: %s, services: {web: {image: 127.0.0.1:1/web, scale: %d, volumes: ['./conf:/conf:%s']}}}",
			name, scale, mode)
		if r := s.as("alice", "job", verb, cluster.Write(t, dir, "compose.yaml", text)); !strings.Contains(r.Stderr, want) {
			t.Errorf("%s %s: got %s, want %q", verb, text, r, want)
		}
	}
	says(t, s.apply(`team "shop" { members = ["alice"] }`, "--yes"), 0)
	check("run", "copy", 0, "ro", "read-only")
	check("plan", "copy", 1, "rw", inCopy)
	check("run", "volume", 0, "rw", inVolume)
	check("plan", "volume", 2, "rw", inVolume)
	check("plan", "new", 1, "rw", inVolume)
	says(t, s.apply("team \"shop\" {\n members = [\"alice\"]\n volumes = [\"nfs/shop-\"]\n}", "--yes"), 0)
	check("plan", "new", 1, "rw", inCopy)
}
