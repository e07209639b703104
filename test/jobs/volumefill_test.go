//go:build linux

package jobs

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A volume gets an upload's files only while it's empty, and the task's user can change them. Its name gets the prefix that the shipped
// policy gives the team.
func TestVolumeIsFilledOnce(t *testing.T) {
	t.Parallel()
	s, image := newTemplateSite(t, "crun"), pushImage(t, v1.Config{User: "app"})
	for name, settings := range map[string]string{"own": "", "crun": `user = "nobody";  labels = { runtime = "crun" }`} {
		folder := t.TempDir()
		must(t, os.Mkdir(filepath.Join(folder, "inner"), 0o755))
		run := func(text string) (id string) {
			cluster.Write(t, folder, "inner/log", text+"\n")
			says(t, s.run(name, fmt.Sprintf(`task {
				image = %q;  %s
				command = "echo started >>/data/inner/log && echo >/data/new && exec sleep 1000"
				upload %q { path = "/data" }
				volume "/data" {;  name = %q;  team_prefix = true;  size = "16MiB";  }
			}
			update { healthy_for = "1s" }`, image, settings, folder, name)), 0)
			return s.serving(name, 1).Instances[0].ID
		}
		first := run("first")
		if run("changed") != first {
			t.Error("files that the volume doesn't get have replaced the instance")
		}
		says(t, s.exec(first, "cat", "/data/inner/log"), 0, "first\nstarted\n")
		says(t, s.mezzo("job", "stop", name), 0)
		says(t, s.exec(run("second"), "cat", "/data/inner/log"), 0, "first\nstarted\nstarted\n")
		says(t, s.cluster.Mezzo("volumes", "local"), 0, "web-"+name)
	}
}
