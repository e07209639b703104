package inventory

import (
	"strings"
	"syscall"
	"testing"
)

func TestLacking(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, options, want string }{
		{"enough", "size=8m,nr_inodes=1000", ""},
		{"few bytes", "size=1m,nr_inodes=1000", "has less than 2 MiB free"},
		{"few inodes", "size=8m,nr_inodes=50", "has fewer than 100 inodes free"},
		{"read-only", "size=8m,ro", "isn't writable: read-only file system"},
		{"no limit on inodes", "size=8m,nr_inodes=0", ""},
	} {
		dir := t.TempDir()
		if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, c.options); err != nil {
			t.Fatalf("mount a small disk, which takes root: %v", err)
		}
		got := folder{"runtime_dir", dir, 2 << 20}.refusal(1).Reason
		if (got == "") != (c.want == "") || !strings.HasSuffix(got, c.want) {
			t.Errorf("%s: %q", c.name, got)
		}
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	}
	if got := (folder{"work_dir", "/nowhere", 1}).refusal(1).Reason; got != "" {
		t.Errorf("of a folder that isn't there: %q", got)
	}
}
