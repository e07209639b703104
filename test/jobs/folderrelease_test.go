//go:build linux

package jobs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const serviceWithFolder = `task {
	image   = %q
	command = "cat /code/app >$MESOS_SANDBOX/loaded; exec sleep 1000"
	upload %q {;  path = "/code";  all = true;  sync = true;  }
	volume "/code" {;  name = "code";  team_prefix = true;  size = "16MiB";  }
}
update { healthy_for = "1s" }`

// A service mounts a folder from a repository. It's deployed from there, then from a shallow clone, and then rolled back.
func TestMountedFolderFollowsGit(t *testing.T) {
	t.Parallel()
	s, image, dir, clone := newTemplateSite(t), pushImage(t, v1.Config{}), t.TempDir(), t.TempDir()
	git := func(args ...string) {
		args = append([]string{"-C", dir, "-c", "user.name=test", "-c", "user.email=test@example.test"}, args...)
		if out, err := exec.Command("git", args...).CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v: %s", args, err, out)
		}
	}
	commit := func(files map[string]string) {
		for name, text := range files {
			cluster.Write(t, dir, name, text)
		}
		git("add", ".")
		git("commit", "-m", "change")
	}
	inside := func(script string) {
		t.Helper()
		says(t, s.exec(s.serving("web", 1).Instances[0].ID, "sh", "-ec", script), 0)
	}
	must(t, os.Mkdir(filepath.Join(dir, "src"), 0o755))
	git("init")
	commit(map[string]string{".gitignore": "*.db\n", "src/app": "one", "src/old": "", "src/seed.db": "seed", "src/live.db": "sample"})
	says(t, s.run("web", fmt.Sprintf(serviceWithFolder, image, filepath.Join(dir, "src"))), 0)
	inside("echo rows >/code/live.db")

	git("rm", "src/old")
	commit(map[string]string{"src/app": "two", "src/new": ""})
	git("clone", "--depth=1", "file://"+dir, clone)
	cluster.Write(t, clone, "src/live.db", "a test's rows")
	says(t, s.run("web", fmt.Sprintf(serviceWithFolder, image, filepath.Join(clone, "src"))), 0)
	inside("cd /code; grep two $MESOS_SANDBOX/loaded; test -e new; test ! -e old; grep seed seed.db; grep -x rows live.db")

	says(t, s.mezzo("job", "rollback", "web"), 0)
	inside("cd /code; grep one $MESOS_SANDBOX/loaded; test ! -e new; test -e old; grep seed seed.db; grep -x rows live.db")
}
