package persistent

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A task can pass the open root of its MOUNT disk to another, which outlives the volume.
func TestEarlierOwnerCannotReadMountDisk(t *testing.T) {
	t.Parallel()
	const earlier, next = 65534, 65533
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	disk := t.TempDir()
	kept, err := os.Open(disk)
	must(err)
	defer kept.Close()
	// This ACL gives everything to the owner and to the user 65534.
	const acl = "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" + "\x02\x00\x07\x00\xfe\xff\x00\x00" +
		"\x04\x00\x00\x00\xff\xff\xff\xff" + "\x10\x00\x07\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"
	must(os.Chown(disk, earlier, earlier))
	for _, name := range []string{"system.posix_acl_access", "system.posix_acl_default"} {
		if err := unix.Setxattr(disk, name, []byte(acl), 0); !errors.Is(err, unix.ENOTSUP) {
			must(err)
		}
	}

	must(Folder{Disk: disk, Path: disk}.Delete())
	must(errors.Join(os.Chown(disk, next, next), os.WriteFile(filepath.Join(disk, "data"), []byte("secret"), 0o644)))
	for _, more := range []os.FileMode{0, 0o070} { // the second is what volume_gid does
		info, err := os.Stat(disk)
		must(err)
		must(os.Chmod(disk, info.Mode()|more))
		cat := exec.Command("cat", "/proc/self/fd/3/data")
		cat.ExtraFiles, cat.SysProcAttr = []*os.File{kept}, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: earlier, Gid: earlier}}
		if out, err := cat.CombinedOutput(); err == nil || len(out) == 0 {
			t.Errorf("with mode %v, the earlier owner read %q: %v", info.Mode()|more, out, err)
		}
	}
}

// The files that a disk comes with stay where they are. Nothing that its tenant puts there makes the agent use another folder.
func TestMountDiskWithFiles(t *testing.T) {
	t.Parallel()
	s := &Store{WorkDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	for file, want := range map[string]string{"lost+found": ownFolder, "data": ""} {
		disk := t.TempDir()
		volume := resource.Resource{Disk: &resource.Disk{Source: &resource.DiskSource{Type: resource.DiskMount, Root: disk}}}
		open := func(before error) {
			if got, err := s.Open(t.Context(), volume, true); before != nil || err != nil || got != filepath.Join(disk, want) {
				t.Errorf("a disk with %s: %s, %v, %v", file, got, before, err)
			}
		}
		open(os.Mkdir(filepath.Join(disk, file), 0o700))
		open(os.MkdirAll(filepath.Join(disk, ownFolder), 0o700))
	}
}

// The first tenant of a disk that came with files has its root. That's of no use after DESTROY, even to the same user as the next tenant's.
func TestMountDiskWithFilesIsReclaimed(t *testing.T) {
	t.Parallel()
	const user = 65534
	s := &Store{WorkDir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Deleted: func(Folder) error { return nil }}
	disk := t.TempDir()
	volume := resource.Resource{Disk: &resource.Disk{Source: &resource.DiskSource{Type: resource.DiskMount, Root: disk}}}
	use := func(before error) string {
		folder, err := s.Open(t.Context(), volume, true)
		if err = errors.Join(before, err, os.Chown(folder, user, user), os.WriteFile(folder+"/data", []byte("secret"), 0o644)); err != nil {
			t.Fatal(err)
		}
		return folder
	}
	kept, err := os.Open(use(os.Mkdir(disk+"/earlier", 0o755)))
	if err != nil {
		t.Fatal(err)
	}
	defer kept.Close()
	s.Apply(t.Context(), Change{Folder: FolderOf(s.WorkDir, volume), Destroyed: true})
	use(nil)
	spy := exec.Command("sh", "-c", "cd /proc/self/fd && { chmod 777 3; cat 3/data 3/"+ownFolder+"/data; }")
	spy.ExtraFiles, spy.SysProcAttr = []*os.File{kept}, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user, Gid: user}}
	if out, _ := spy.CombinedOutput(); strings.Contains(string(out), "secret") || !strings.Contains(string(out), "data: Permission denied") {
		t.Errorf("the earlier tenant gets %q", out)
	}
}
