package client

import (
	"archive/tar"
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func archiveOf(t *testing.T, entries []tar.Header) *bytes.Buffer {
	t.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, h := range entries {
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
	}
	return &archive
}

// The tar of a container is its owner's program, and can send anything.
func TestUnpackStaysInTheCopy(t *testing.T) {
	t.Parallel()
	folder := tar.Header{Name: "./data/", Typeflag: tar.TypeDir}
	for name, entries := range map[string][]tar.Header{
		"dots":           {folder, {Name: "data/../../victim"}},
		"another name":   {{Name: "victim"}, {Name: "victim"}},
		"link":           {folder, {Name: "data/up", Typeflag: tar.TypeSymlink, Linkname: ".."}, {Name: "data/up/victim"}},
		"link at first":  {{Name: "data", Typeflag: tar.TypeSymlink, Linkname: "."}, {Name: "data/victim"}},
		"link to a file": {folder, {Name: "data/x", Typeflag: tar.TypeSymlink, Linkname: "../victim"}, {Name: "data/x"}},
		"hard link":      {folder, {Name: "data/x", Typeflag: tar.TypeLink, Linkname: "../victim"}, {Name: "data/x"}},
	} {
		dir := t.TempDir()
		victim := filepath.Join(dir, "victim")
		if err := os.WriteFile(victim, []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
		err := unpack(archiveOf(t, entries), "data", filepath.Join(dir, "data"), func(string) {})
		if got, _ := os.ReadFile(victim); string(got) != "mine" {
			t.Errorf("%s: a file beside the copy was changed (error: %v)", name, err)
		}
	}
}

// A task's link could point to one of the user's own files. Copying it back would give that file to the task.
func TestUnpackLeavesOutLinks(t *testing.T) {
	t.Parallel()
	link := func(name, target string) tar.Header {
		return tar.Header{Name: "data/" + name, Typeflag: tar.TypeSymlink, Linkname: target}
	}
	victim := filepath.Join(t.TempDir(), "victim")
	for name, tt := range map[string]struct {
		entries []tar.Header
		leftOut int
	}{
		"inside":            {[]tar.Header{link("sub/x", "../file"), link("x", "sub/x")}, 0},
		"absolute":          {[]tar.Header{link("x", victim)}, 1},
		"dots":              {[]tar.Header{link("x", "../victim")}, 1},
		"dots after a link": {[]tar.Header{link("here", "."), link("x", "here/../victim")}, 0},
		"below a link":      {[]tar.Header{link("here", "."), link("here/x", "../victim")}, 1},
		"hard link":         {[]tar.Header{link("sub/x", "../victim"), {Name: "data/x", Typeflag: tar.TypeLink, Linkname: "data/sub/x"}}, 1},
	} {
		to, leftOut := filepath.Join(filepath.Dir(victim), name), 0
		if err := os.WriteFile(victim, []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
		first := []tar.Header{{Name: "data", Typeflag: tar.TypeDir}, {Name: "data/sub", Typeflag: tar.TypeDir}, {Name: "data/file", Mode: 0o644}}
		if err := unpack(archiveOf(t, append(first, tt.entries...)), "data", to, func(string) { leftOut++ }); err != nil || leftOut != tt.leftOut {
			t.Errorf("%s: %d links left out, want %d (error: %v)", name, leftOut, tt.leftOut, err)
		}
		if got, err := os.ReadFile(filepath.Join(to, "x")); len(got) > 0 || (err == nil) != (name == "inside") {
			t.Errorf("%s: reading the link returns %q, %v", name, got, err)
		}
	}
}

// An earlier copy may have left a link where the next one goes.
func TestDestinationIsNoLink(t *testing.T) {
	t.Parallel()
	copied, elsewhere := t.TempDir(), t.TempDir()
	if err := os.Symlink(elsewhere, filepath.Join(copied, "data")); err != nil {
		t.Fatal(err)
	}
	if to, err := destination(copied, "data"); err == nil {
		t.Errorf("the copy goes to %s, which is a link", to)
	}
	if _, err := destination(filepath.Join(copied, "data"), "."); err != nil {
		t.Errorf("the user can't name a link: %v", err)
	}
}
