//go:build linux

package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func shell(t *testing.T, folder, script string, input []byte) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	var problems bytes.Buffer
	cmd.Dir, cmd.Stdin, cmd.Stderr = folder, bytes.NewReader(input), &problems
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, &problems)
	}
	return out
}

func open(t *testing.T, folder string) *os.File {
	t.Helper()
	top, err := os.Open(folder)
	must(t, err)
	t.Cleanup(func() { _ = top.Close() })
	return top
}

func pack(t *testing.T, folder string) []byte {
	t.Helper()
	var all bytes.Buffer
	must(t, Write(t.Context(), &all, open(t, folder)))
	return all.Bytes()
}

func unpack(t *testing.T, folder string, archive []byte) error {
	expected, err := unpackOnly(t, folder, archive)
	if err != nil {
		return err
	}
	return Verify(t.Context(), io.Discard, open(t, folder), expected)
}

func unpackOnly(t *testing.T, folder string, archive []byte) (Checksum, error) {
	top := open(t, folder)
	return Unpack(t.Context(), func(_, _ int64) (*os.File, error) { return top, nil }, bytes.NewReader(archive))
}

// sample returns a folder with every kind of file and attribute that archives keep.
func sample(t *testing.T) string {
	top := t.TempDir()
	shell(t, top, `mkdir shared; echo rows >shared/table; ln shared/table hard; ln -s /etc/passwd soft; mkfifo pipe
		echo x >"$(printf '%0150d\377' 0)"; truncate -s 3M holes; echo end >>holes; echo program >program
		chown -h 70:3000000 . soft program; chmod 4751 program; chmod 2770 shared; chmod 750 .`, nil)
	acl, err := encodeACL("user::rwx,group::r--,other::---,user:54321:rw-,mask::rwx")
	must(t, errors.Join(err,
		unix.Setxattr(top+"/shared", defaultACL, acl, 0), unix.Setxattr(top+"/holes", accessACL, acl, 0),
		unix.Setxattr(top+"/hard", "user.a=b%", []byte("\x00\n"), 0), unix.Setxattr(top, "user.empty", nil, 0),
		unix.Setxattr(top+"/program", "security.capability", []byte("\x01\x00\x00\x02\x00\x04"+strings.Repeat("\x00", 14)), 0)))
	return top
}

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	from, to, stock := sample(t), t.TempDir(), t.TempDir()
	archive := pack(t, from)
	must(t, unpack(t, to, archive))
	shell(t, stock, "tar -x --xattrs --xattrs-include='*' --numeric-owner", archive)
	// Compare the folders with GNU tar: its listings of the original and of both unpacked copies must be equal.
	const describe = "tar -c --sort=name --xattrs --numeric-owner . | tar -tvv --full-time --xattrs --xattrs-include='*'"
	want := shell(t, from, describe, nil)
	for who, folder := range map[string]string{"Unpack": to, "GNU tar": stock} {
		if got := shell(t, folder, describe, nil); !bytes.Equal(got, want) || !bytes.Equal(pack(t, folder), archive) {
			t.Errorf("%s makes\n%s\nwant\n%s", who, got, want)
		}
	}
	shell(t, to, "test $(du -k holes | cut -f1) -lt 100", nil)
}

func TestArchivesOfGNUTar(t *testing.T) {
	t.Parallel()
	from := sample(t)
	for _, command := range []string{"tar -cz --xattrs .", "tar -c --xattrs --sparse .", "tar -c --acls --xattrs --xattrs-exclude='system.*' ."} {
		to := t.TempDir()
		if must(t, unpack(t, to, shell(t, from, command, nil))); !bytes.Equal(pack(t, to), pack(t, from)) {
			t.Errorf("the files of %q differ", command)
		}
	}
	to := t.TempDir()
	must(t, unpack(t, to, shell(t, from, "tar -c --format=gnu --sparse shared/table holes", nil)))
	shell(t, to, "cmp holes "+from+"/holes; grep rows shared/table", nil)
}

func archiveOf(t *testing.T, headers ...tar.Header) []byte {
	var all bytes.Buffer
	w := tar.NewWriter(&all)
	for _, h := range headers {
		must(t, w.WriteHeader(&h))
	}
	must(t, w.Close())
	return all.Bytes()
}

func TestBadArchives(t *testing.T) {
	t.Parallel()
	outside := t.TempDir()
	shell(t, outside, "echo secret >file", nil)
	before := pack(t, outside)
	link := tar.Header{Typeflag: tar.TypeSymlink, Name: "link", Linkname: outside}
	toFile := tar.Header{Typeflag: tar.TypeSymlink, Name: "link", Linkname: outside + "/file", Mode: 0o777, Uid: 5}
	whole := archiveOf(t, tar.Header{Name: "a"})
	zipped := shell(t, "/", "gzip", whole)
	for name, c := range map[string]struct {
		archive []byte
		want    string // the expected error, or empty if the archive is accepted
	}{
		"upward":              {archiveOf(t, tar.Header{Name: "../" + filepath.Base(outside) + "/new"}), "must not contain .."},
		"through a link":      {archiveOf(t, link, tar.Header{Name: "link/new"}), "through a link"},
		"hard link by a link": {archiveOf(t, link, tar.Header{Typeflag: tar.TypeLink, Name: "a", Linkname: "link/file"}), "through a link"},
		"hard link outside":   {archiveOf(t, tar.Header{Typeflag: tar.TypeLink, Name: "a", Linkname: outside + "/file"}), "no such file"},
		"top as a link":       {archiveOf(t, tar.Header{Typeflag: tar.TypeSymlink, Name: ".", Linkname: outside}), "is a directory"},
		"file over a link":    {archiveOf(t, toFile, tar.Header{Name: "link", Mode: 0o777}), ""},
		"folder over a link":  {archiveOf(t, link, tar.Header{Typeflag: tar.TypeDir, Name: "link", Uid: 5}), ""},
		"absolute":            {archiveOf(t, tar.Header{Name: outside + "/new"}), ""},
		"huge owner":          {archiveOf(t, tar.Header{Name: "a", Uid: 1 << 32}), "out of range"},
		"empty":               {nil, "truncated"},
		"between entries":     {whole[:512], "truncated"},
		"half an end":         {whole[:1024], "truncated"},
		"gzip without an end": {zipped[:len(zipped)-4], "truncated"},
		"padded gzip":         {append(bytes.Clone(zipped), make([]byte, 9000)...), ""},
		"gzip in two parts":   {append(shell(t, "/", "gzip", whole[:700]), shell(t, "/", "gzip", whole[700:])...), ""},
		"padding as the end":  {append(shell(t, "/", "gzip", whole[:512]), make([]byte, 9000)...), "truncated"},
		"two archives":        {append(bytes.Clone(whole), whole...), "other data follows"},
	} {
		err := unpack(t, t.TempDir(), c.archive)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
		if !bytes.Equal(pack(t, outside), before) {
			t.Fatalf("%s has changed another folder", name)
		}
	}
}

func TestMachinesThingsStayOut(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	must(t, unpack(t, top, archiveOf(t,
		tar.Header{Typeflag: tar.TypeChar, Name: "null", Devmajor: 1, Devminor: 3},
		tar.Header{Typeflag: tar.TypeDir, Name: "./", PAXRecords: map[string]string{attributeRecord + "trusted.mezzo.id": "forged"}})))
	if left, _ := os.ReadDir(top); len(left) > 0 {
		t.Errorf("the folder has %v", left)
	}
	if _, err := unix.Getxattr(top, "trusted.mezzo.id", nil); !errors.Is(err, unix.ENODATA) {
		t.Errorf("get the attribute: got %v, want ENODATA", err)
	}
	empty := pack(t, top)
	info, err := os.Stat(top)
	must(t, errors.Join(err, unix.Mknod(top+"/socket", unix.S_IFSOCK, 0), unix.Setxattr(top, "trusted.a", []byte("b"), 0)))
	must(t, os.Chtimes(top, info.ModTime(), info.ModTime()))
	if !bytes.Equal(pack(t, top), empty) {
		t.Error("the archive has a socket or a trusted attribute")
	}
}

// A task keeps swapping a folder with a link to somebody else's files.
func TestWriteStaysInside(t *testing.T) {
	t.Parallel()
	top, outside := t.TempDir(), t.TempDir()
	shell(t, top, "mkdir a; echo own >a/file; echo SECRET >"+outside+"/file; ln -s "+outside+" b", nil)
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			default:
				_ = unix.Renameat2(unix.AT_FDCWD, top+"/a", unix.AT_FDCWD, top+"/b", unix.RENAME_EXCHANGE)
			}
		}
	}()
	defer func() { close(stop); <-stopped }()
	folder := open(t, top)
	for range 500 {
		var all bytes.Buffer
		if must(t, Write(t.Context(), &all, folder)); bytes.Contains(all.Bytes(), []byte("SECRET")) {
			t.Fatal("the archive has a file from outside")
		}
	}
}
