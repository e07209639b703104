//go:build unix

package machine

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
)

// newCA returns the CA of a new cluster as an agent stores it, and the record of a machine in that cluster.
func newCA(t *testing.T) (string, *record) {
	t.Helper()
	m := &Machine{config: t.TempDir(), data: t.TempDir()}
	r := &record{Settings: Settings{Address: "127.0.0.1"}, Hostname: "localhost"}
	cluster, err := bootstrap.Found(m.identity(r))
	ca, readErr := os.ReadFile(bootstrap.AgentCAFile(m.dataDir(agent)))
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	r.Fingerprint = cluster.Fingerprint
	return string(ca), r
}

// machineWith returns a machine with the given files, keyed by path. In a path, CA stands for the agent's CA file, and
// VOLUMES for its volume folder.
func machineWith(t *testing.T, files map[string]string) *Machine {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, strings.NewReplacer("CA", "joined-ca.pem", "VOLUMES", "plugins/volume-local/volumes").Replace(name))
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return &Machine{config: dir, data: dir, log: io.Discard}
}

// wantVolumes calls returnVolumes twice, and then checks that the agent has the wanted volumes.
func wantVolumes(t *testing.T, m *Machine, r *record, want map[string]string) {
	t.Helper()
	if err := errors.Join(m.returnVolumes(r), m.returnVolumes(r)); err != nil {
		t.Fatal(err)
	}
	got, folder := map[string]string{}, volumeFolder(m.dataDir(agent))
	for _, file := range volumeFiles(folder) {
		text, _ := os.ReadFile(filepath.Join(folder, file))
		got[file] = string(text)
	}
	if !maps.Equal(got, want) {
		t.Errorf("the agent has the volumes %v, want %v", got, want)
	}
}

// The test's folders mimic a machine that ran release 0.2.0, which never restored volumes when the machine rejoined a cluster.
func TestVolumesReturnOnlyToTheirCluster(t *testing.T) {
	t.Parallel()
	ours, r := newCA(t)
	theirs, _ := newCA(t)
	for name, c := range map[string]struct{ files, want map[string]string }{
		"left twice": {
			map[string]string{
				"old-1/agent/CA": ours, "old-1/agent/VOLUMES/db": "first", "old-1/agent/VOLUMES/files": "only",
				"old-2/agent/CA": ours, "old-2/agent/VOLUMES/db": "second",
			},
			map[string]string{"db": "second", "db.retired-1": "first", "files": "only"},
		},
		"in another cluster meanwhile": {
			map[string]string{"old-1/agent/CA": ours, "old-1/agent/VOLUMES/db": "ours", "old-2/agent/CA": theirs, "old-2/agent/VOLUMES/db": "theirs"},
			map[string]string{"db": "ours"},
		},
		"in a cluster without a CA": {
			map[string]string{"old-1/agent/CA": ours, "old-1/agent/VOLUMES/db": "ours", "old-2/agent/VOLUMES/notes": "theirs"},
			map[string]string{"db": "ours"},
		},
		"power cut while leaving, on a disk of its own": {
			map[string]string{"agent/old-1/CA": ours, "agent/old-2/VOLUMES/db": "rows"},
			map[string]string{"db": "rows"},
		},
		"power cut while joining": {
			map[string]string{"agent/VOLUMES/db": "rows", "old-1/agent/CA": ours, "old-1/agent/VOLUMES/files": "rest"},
			map[string]string{"db": "rows", "files": "rest"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wantVolumes(t, machineWith(t, c.files), r, c.want)
		})
	}
}

func TestVolumesReturnFromAConfiguredFolder(t *testing.T) {
	t.Parallel()
	ca, r := newCA(t)
	disk := machineWith(t, map[string]string{"web%2Fdb": "rows"}).data
	settings := fmt.Sprintf("agent {}\nplugin \"volume\" \"local\" {\n config {\n path = %q\n reserve = true\n }\n}\n", disk)
	m := machineWith(t, map[string]string{"agent.hcl": settings, "agent/CA": ca, "agent/VOLUMES/earlier": "unused"})
	if lines := m.explainVolumes(); !slices.Contains(lines, "It has these local volumes: web/db.") {
		t.Errorf("leaving says %q", lines)
	}
	if err := errors.Join(m.linkVolumeFolder(), m.linkVolumeFolder()); err != nil {
		t.Fatal(err)
	}
	if _, err := setAside(m.dataDir(agent), m.configFile(agent)); err != nil {
		t.Fatal(err)
	}
	wantVolumes(t, m, r, map[string]string{"web%2Fdb": "rows"})
}

func TestVolumesWaitForTasksThatOutlivedTheirAgent(t *testing.T) {
	t.Parallel()
	if !exists("/proc/self/fd") {
		t.Skip("only Linux has volumes")
	}
	ca, r := newCA(t)
	m := machineWith(t, map[string]string{"old-1/agent/CA": ca, "old-1/agent/VOLUMES/db": "rows", "old-1/agent/slaves/task/stdout": ""})
	output, err := os.Open(filepath.Join(m.data, "old-1/agent/slaves/task/stdout"))
	if err != nil {
		t.Fatal(err)
	}
	task := exec.CommandContext(t.Context(), "sleep", "60")
	task.Stdout = output
	if err := errors.Join(task.Start(), output.Close()); err != nil {
		t.Fatal(err)
	}
	if err := m.returnVolumes(r); err == nil || !strings.Contains(err.Error(), "still running") {
		t.Errorf("got %v, want an error about the task", err)
	}
	_, _ = task.Process.Kill(), task.Wait()
	wantVolumes(t, m, r, map[string]string{"db": "rows"})
}
