//go:build linux

package local

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// A volume with reserved space keeps what is written to it while another task has filled the disk.
func TestVolumeSurvivesFullDisk(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	disk := t.TempDir()
	must(unix.Mount("tmpfs", disk, "tmpfs", 0, "size=64m,mode=700"))
	t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	v, err := New(t.Context(), sdk.Host{DataDir: disk, Logger: slog.Default()}, Config{Size: new(sdk.Bytes(leastSize)), Reserve: true})
	must(err)
	use := func(do func(file string) error) {
		t.Helper()
		m, err := v.Mount(t.Context(), volume.MountRequest{Volume: "data"})
		must(err)
		must(errors.Join(do(filepath.Join(m.Path, "file")), v.Unmount(t.Context(), volume.UnmountRequest{Volume: "data"})))
	}
	want := bytes.Repeat([]byte("data"), 1<<20)
	write := func(file string) error { return os.WriteFile(file, want, 0o600) }
	use(write)
	use(os.Remove) // that must not give the space back
	if err := os.WriteFile(filepath.Join(disk, "filler"), make([]byte, 64<<20), 0o600); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("fill the disk: got %v, want ENOSPC", err)
	}
	use(write)
	use(func(file string) error {
		got, err := os.ReadFile(file)
		if !bytes.Equal(got, want) {
			t.Error("the file is damaged")
		}
		return err
	})
	if _, err := v.Mount(t.Context(), volume.MountRequest{Volume: "new"}); err == nil || !strings.Contains(err.Error(), "only 0 MiB are free") {
		t.Errorf("a new volume on the full disk: %v", err)
	}
}
