//go:build linux && !cgroups2

package linux_test

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// writtenBy changes the versions in an agent's checkpoints and status files by the given number, as if another release had
// written them.
func (a *otherAgent) writtenBy(t *testing.T, versions int) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(a.orders.Config.RuntimeDir, a.orders.Config.Instance, "*"))
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, name := range files {
		change(t, name, func(b []byte) []byte {
			for n := 0; n+initproto.RecordLen <= len(b) && b[n] != 0; n += initproto.RecordLen {
				r := b[n : n+initproto.RecordLen]
				r[2] = byte(initproto.StatusVersion + versions)
				binary.BigEndian.PutUint32(r[12:], crc32.ChecksumIEEE(r[:12]))
			}
			return b
		})
	}
	if versions > 0 {
		return // a newer checkpoint is refused as a whole
	}
	checkpoints, err := filepath.Glob(filepath.Join(a.orders.Config.Store, "*"))
	if err != nil || len(checkpoints) == 0 {
		t.Fatal(checkpoints, err)
	}
	for _, name := range checkpoints {
		change(t, name, func(b []byte) []byte { return regexp.MustCompile(`"version":2`).ReplaceAll(b, []byte(`"version":1`)) })
	}
}

// change changes a file without replacing it, because mezzo-init may have it open.
func change(t *testing.T, name string, how func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(how(b), 0); err != nil {
		t.Fatal(err)
	}
}

// After an upgrade, the agent finds running containers, and knows how the others ended. After a downgrade, it only knows that
// they ended.
func TestReleaseChanged(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		versions int
		ended    containerizer.Recovered
	}{
		"upgrade":   {-1, containerizer.Recovered{ID: "ended", State: containerizer.Ended, WaitStatus: 4 << 8, Known: true}},
		"downgrade": {1, containerizer.Recovered{ID: "ended", State: containerizer.Ended}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			a := startAgent(t, r, "",
				r.shell("running", "trap 'exit 5' USR1; echo ready; while :; do sleep 0.01; done"), r.shell("ended", "until test -e end; do sleep 0.01; done; exit 4"))
			until(t, "the trap", func() bool { return r.read("running", "stdout") == "ready\n" })
			a.kill(t)
			if err := os.WriteFile(r.sandbox("ended")+"/end", nil, 0o600); err != nil {
				t.Fatal(err)
			}
			until(t, "the end", func() bool { return !alive(a.pids["ended"]) })
			a.writtenBy(t, c.versions)
			r.takeOver(a)
			if got := r.found("running"); got.State != containerizer.Running || got.Pid != a.pids["running"] {
				t.Errorf("running: %+v", got)
			}
			if got := r.found("ended"); !reflect.DeepEqual(got, c.ended) {
				t.Errorf("ended: %+v, want %+v", got, c.ended)
			}
			want[containerizer.Exited](r, "ended")
			want[containerizer.Cleaned](r, "ended")
			if err := r.c.Kill(t.Context(), "running", syscall.SIGUSR1); err != nil {
				t.Fatal(err)
			}
			if e := want[containerizer.Exited](r, "running"); e.Known != c.ended.Known || e.Known && e.WaitStatus != 5<<8 {
				t.Errorf("%+v", e)
			}
			want[containerizer.Cleaned](r, "running")
		})
	}
}
