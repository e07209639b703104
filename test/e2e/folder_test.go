//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// No command writes to a folder that another user has prepared.
func TestFoldersOfOtherUsersAreRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ command, folder, setting string }{
		{"master MASTER", "master", "data_dir"},
		{"registry restore MASTER backup.json", "master", "data_dir"},
		{"agent AGENT", "agent", "work_dir"},
		{"local BOTH", "master", "data_dir"},
		{"local BOTH", "agent", "work_dir"},
		{"local --masters 3 BOTH", "master-3", "the masters' folder"},
		{"local --data FOLDER BOTH", "data", "--data"},
		{"job scheduler --data FOLDER", "jobs", "data_dir"},
	} {
		t.Run(c.command+" with "+c.folder, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			folder, address := filepath.Join(dir, c.folder), cluster.FreeAddress(t)
			if err := errors.Join(os.Mkdir(folder, 0o755), os.Chown(folder, 4243, 4243)); err != nil {
				t.Fatal(err)
			}
			master := fmt.Sprintf("master {\n listen = %q\n data_dir = \"%s/master\"\n}\n", address, dir)
			master += "plugin \"allocator\" \"drf\" {}\n"
			agent := fmt.Sprintf("agent {\n listen = %q\n masters = [%q]\n work_dir = \"%s/agent\"\n}\n", cluster.FreeAddress(t), address, dir)
			line := strings.NewReplacer(
				"MASTER", cluster.Write(t, dir, "master.hcl", master), "AGENT", cluster.Write(t, dir, "agent.hcl", agent),
				"BOTH", cluster.Write(t, dir, "both.hcl", master+agent), "FOLDER", folder,
			).Replace(c.command)
			r := cluster.Command(t, "mezzo", strings.Fields(line)...)
			if r.Status == 0 || !strings.Contains(r.Stderr, "check "+c.setting+": "+folder+" belongs to user 4243") {
				t.Error(r)
			}
			if written, err := os.ReadDir(folder); len(written) > 0 || err != nil {
				t.Errorf("the folder has %v: %v", written, err)
			}
		})
	}
}
