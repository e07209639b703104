package plainfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestOnlyRegularFilesAreOpened(t *testing.T) {
	t.Parallel()
	dir, outside := t.TempDir(), filepath.Join(t.TempDir(), "secret")
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	climbing, _ := filepath.Rel(dir, outside)
	if err := errors.Join(
		unix.Mkfifo(dir+"/pipe", 0o600), root.WriteFile("file", []byte("text"), 0o600), os.WriteFile(outside, []byte("text"), 0o600), root.Mkdir("sub", 0o700),
		root.Symlink("file", "link"), root.Symlink("../link", "sub/link"), root.Symlink("pipe", "to-pipe"), root.Symlink("loop", "loop"),
		root.Symlink(outside, "absolute"), root.Symlink(climbing, "climbing"),
	); err != nil {
		t.Fatal(err)
	}
	readable := func(f *os.File, err error) bool {
		if err != nil {
			return false
		}
		defer f.Close()
		text, _ := io.ReadAll(f)
		if string(text) != "text" {
			t.Errorf("%s is open, and has %q", f.Name(), text)
		}
		return true
	}
	for name, want := range map[string]bool{
		"file": true, "link": true, "sub/link": true, "pipe": false, "to-pipe": false, "loop": false, "absolute": false, "climbing": false,
	} {
		if readable(OpenIn(root, name)) != want {
			t.Errorf("OpenIn(%s) works: %v", name, !want)
		}
		if readable(walkTo(root, name)) != want {
			t.Errorf("walkTo(%s) works: %v", name, !want)
		}
		for _, flags := range []int{os.O_RDONLY, os.O_RDONLY | os.O_CREATE} {
			if readable(Open(filepath.Join(dir, name), flags|unix.O_NOFOLLOW)) != (name == "file") {
				t.Errorf("Open(%s, %#x) is wrong", name, flags)
			}
		}
	}
}

// A task decides how many folders its links lead through, so the agent follows them only so far.
func TestLinksThroughManyFolders(t *testing.T) {
	t.Parallel()
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	for depth, want := range map[int]error{200: nil, 300: unix.ELOOP} {
		deep, link := strings.Repeat("d/", depth), strconv.Itoa(depth)
		if err := errors.Join(root.MkdirAll(deep, 0o700), root.WriteFile(deep+"file", []byte("text"), 0o600), root.Symlink(deep, link)); err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(root.Name(), link, "file")
		_, statErr := Stat(path)
		_, lstatErr := Lstat(path)
		file, fileErr := Follow(path)
		folder, folderErr := OpenIn(root, link)
		defer func() { _, _ = file.Close(), folder.Close() }() //nolint:gocritic // there are only two rounds
		for i, err := range []error{statErr, lstatErr, fileErr, folderErr} {
			if !errors.Is(err, want) {
				t.Fatalf("lookup %d through %d folders: got %v, want %v", i, depth, err, want)
			}
		}
	}
}

// Listing a folder must not follow its link again for each entry.
func TestEntriesOfLinkedFolder(t *testing.T) {
	t.Parallel()
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	if err := errors.Join(root.Mkdir("d", 0o700), root.WriteFile("d/file", []byte("text"), 0o600), root.Symlink("d", "link")); err != nil {
		t.Fatal(err)
	}
	folder, err := OpenIn(root, "link")
	if err := errors.Join(err, root.Remove("link")); err != nil {
		t.Fatal(err)
	}
	defer folder.Close()
	entries, err := folder.ReadDir(0)
	if err != nil || len(entries) != 1 {
		t.Fatalf("the folder has %v: %v", entries, err)
	}
	if info, err := entries[0].Info(); err != nil || info.Size() != 4 {
		t.Errorf("its file is %v: %v", info, err)
	}
}
