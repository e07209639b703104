package ownfolder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMake(t *testing.T) {
	t.Parallel()
	const other = 4243
	own := os.Geteuid()
	for _, c := range []struct {
		name, path       string
		mode             fs.FileMode
		owner, linkOwner int
		want             string
	}{
		{"own folder", "folder", 0o775, own, own, "<nil>"},
		{"own link", "link", 0o755, own, own, "<nil>"},
		{"missing folder", "folder/a/b", 0o755, other, own, "<nil>"},
		{"another user's folder", "folder", 0o755, other, own, "belongs to user 4243"},
		{"own link to another user's folder", "link", 0o755, other, own, "belongs to user 4243"},
		{"another user's link", "link", 0o755, own, other, "belongs to user 4243"},
		{"another user's link with a slash", "link/", 0o755, own, other, "belongs to user 4243"},
		{"open folder", "folder", 0o777 | fs.ModeSticky, own, own, "all users can write"},
		{"link to an open folder", "link", 0o777, own, own, "all users can write"},
	} {
		dir := t.TempDir()
		folder, link := filepath.Join(dir, "folder"), filepath.Join(dir, "link")
		err := errors.Join(os.Mkdir(folder, 0o700), os.Chmod(folder, c.mode), os.Chown(folder, c.owner, -1))
		if err = errors.Join(err, os.Symlink(folder, link), os.Lchown(link, c.linkOwner, -1)); err != nil {
			t.Fatal(err)
		}
		if err := Make("work_dir", dir+"/"+c.path, 0o755); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}
