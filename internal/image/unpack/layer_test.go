//go:build linux

package unpack_test

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/image/unpack"
)

var changed = time.Unix(1_000_000_000, 0)

// layer returns an archive. The content of a file is in its Uname.
func layer(t testing.TB, headers ...tar.Header) io.Reader {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range headers {
		content := h.Uname
		h.Uname = ""
		if h.Typeflag == 0 {
			h.Typeflag = tar.TypeReg
		}
		if h.Typeflag == tar.TypeReg {
			h.Size = int64(len(content))
		} else {
			content = ""
		}
		if h.Mode == 0 {
			h.Mode = 0o755
		}
		h.ModTime, h.Format = changed, tar.FormatPAX
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(w, content); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return &b
}

func plenty() *unpack.Room { return unpack.NewRoom(1<<30, 1<<20) }

// unpacked unpacks a layer into a new folder.
func unpacked(t testing.TB, headers ...tar.Header) string {
	t.Helper()
	dir := t.TempDir()
	if err := unpack.Layer(dir, layer(t, headers...), plenty()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// tree describes all files in a folder.
func tree(t testing.TB, dir string) map[string]string {
	t.Helper()
	found := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		stat := info.Sys().(*syscall.Stat_t)
		text := fmt.Sprintf("%v %d:%d", info.Mode(), stat.Uid, stat.Gid)
		switch {
		case info.Mode().IsRegular():
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			text += " " + string(b)
		case info.Mode()&fs.ModeSymlink != 0:
			to, _ := os.Readlink(path)
			text = "-> " + to
		case info.Mode()&fs.ModeCharDevice != 0 && stat.Rdev == 0:
			text = "deleted"
		case info.IsDir():
			var value [8]byte
			if n, err := unix.Lgetxattr(path, "trusted.overlay.opaque", value[:]); err == nil && string(value[:n]) == "y" {
				text += " opaque"
			}
		}
		found[strings.TrimPrefix(path, dir+"/")] = text
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func checkTree(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	got := tree(t, dir)
	for _, name := range slices.Sorted(maps.Keys(got)) {
		if want[name] != got[name] {
			t.Errorf("%s: got %q, want %q", name, got[name], want[name])
		}
	}
	for name := range want {
		if got[name] == "" {
			t.Errorf("%s is missing", name)
		}
	}
}

func TestLayer(t *testing.T) {
	t.Parallel()
	dir := unpacked(t,
		tar.Header{Name: "./", Typeflag: tar.TypeDir, Mode: 0o700},
		tar.Header{Name: "bin/", Typeflag: tar.TypeDir, Mode: 0o755},
		tar.Header{Name: "bin/su", Mode: 0o4755, Uname: "su"},
		tar.Header{Name: "bin/hard", Typeflag: tar.TypeLink, Linkname: "bin/su"},
		tar.Header{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o1777},
		tar.Header{Name: "home/me/file", Mode: 0o600, Uid: 1000, Gid: 100, Uname: "mine"},
		tar.Header{Name: "sh", Typeflag: tar.TypeSymlink, Linkname: "/bin/sh"},
		tar.Header{Name: "twice", Uname: "first"},
		tar.Header{Name: "twice", Uname: "second"},
		tar.Header{Name: "fifo", Typeflag: tar.TypeFifo, Mode: 0o644},
	)
	checkTree(t, dir, map[string]string{
		"bin": "drwxr-xr-x 0:0", "bin/su": "urwxr-xr-x 0:0 su", "bin/hard": "urwxr-xr-x 0:0 su", "tmp": "dtrwxrwxrwx 0:0",
		"home": "drwxr-xr-x 0:0", "home/me": "drwxr-xr-x 0:0", "home/me/file": "-rw------- 1000:100 mine", "sh": "-> /bin/sh",
		"twice": "-rwxr-xr-x 0:0 second", "fifo": "prw-r--r-- 0:0",
	})
	if info, err := os.Stat(filepath.Join(dir, "bin")); err != nil || !info.ModTime().Equal(changed) {
		t.Errorf("the folder's time is %v (%v)", info.ModTime(), err)
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm()&0o055 != 0o055 {
		t.Errorf("not everybody can enter the root: %v (%v)", info.Mode(), err)
	}
}

// Nothing in a layer reaches files outside of its folder.
func TestLayerStaysInItsFolder(t *testing.T) {
	t.Parallel()
	outside := t.TempDir()
	victim := filepath.Join(outside, "victim")
	if err := os.WriteFile(victim, []byte("safe"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, headers := range map[string][]tar.Header{
		"parent":        {{Name: "../../../../../../../.." + victim, Uname: "x"}},
		"absolute":      {{Name: victim, Uname: "x"}},
		"link":          {{Name: "l", Typeflag: tar.TypeSymlink, Linkname: outside}, {Name: "l/victim", Uname: "x"}},
		"relative link": {{Name: "l", Typeflag: tar.TypeSymlink, Linkname: "../../../../../../../../../.." + outside}, {Name: "l/victim", Uname: "x"}},
		"link to file":  {{Name: "l", Typeflag: tar.TypeSymlink, Linkname: victim}, {Name: "l", Uname: "x"}},
		"hard link":     {{Name: "l", Typeflag: tar.TypeLink, Linkname: victim}, {Name: "l", Uname: "x"}},
		"whiteout":      {{Name: "l", Typeflag: tar.TypeSymlink, Linkname: outside}, {Name: "l/.wh.victim"}},
		"opaque":        {{Name: "l", Typeflag: tar.TypeSymlink, Linkname: outside}, {Name: "l/.wh..wh..opq"}},
		"mode":          {{Name: "l", Typeflag: tar.TypeSymlink, Linkname: outside}, {Name: "l/", Typeflag: tar.TypeDir, Mode: 0o777, Uid: 5}},
	} {
		dir := t.TempDir()
		_ = unpack.Layer(dir, layer(t, headers...), plenty()) // some are refused
		if got := tree(t, outside); len(got) != 1 || got["victim"] != "-rw------- 0:0 safe" {
			t.Fatalf("%s: outside of the layer: %v", name, got)
		}
		if info, err := os.Stat(outside); err != nil || info.Mode().Perm() == 0o777 {
			t.Fatalf("%s: the folder outside of the layer has the mode %v (%v)", name, info.Mode(), err)
		}
	}
}

// Devices would give a container the machine's disks.
func TestLayerHasNoDevices(t *testing.T) {
	t.Parallel()
	checkTree(t, unpacked(t,
		tar.Header{Name: "dev/sda", Typeflag: tar.TypeBlock, Devmajor: 8},
		tar.Header{Name: "dev/mem", Typeflag: tar.TypeChar, Devmajor: 1, Devminor: 1},
		tar.Header{Name: "dev/file", Uname: "x"},
	), map[string]string{"dev": "drwxr-xr-x 0:0", "dev/file": "-rwxr-xr-x 0:0 x"})
}

// Attributes that overlayfs understands could make it show other files.
func TestLayerAttributes(t *testing.T) {
	t.Parallel()
	capability := "\x01\x00\x00\x02\x00\x04\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"
	dir := unpacked(t, tar.Header{Name: "ping", Uname: "x", PAXRecords: map[string]string{
		"SCHILY.xattr.security.capability":      capability,
		"SCHILY.xattr.user.kept":                "yes",
		"SCHILY.xattr.user.overlay.redirect":    "/etc",
		"SCHILY.xattr.trusted.overlay.redirect": "/etc",
		"SCHILY.xattr.trusted.overlay.metacopy": "x",
	}})
	list := make([]byte, 1024)
	n, err := unix.Llistxattr(filepath.Join(dir, "ping"), list)
	if err != nil {
		t.Fatal(err)
	}
	got := strings.Split(strings.Trim(string(list[:n]), "\x00"), "\x00")
	slices.Sort(got)
	if !slices.Equal(got, []string{"security.capability", "user.kept"}) {
		t.Errorf("attributes: %v", got)
	}
}

func TestWhiteouts(t *testing.T) {
	t.Parallel()
	dir := unpacked(t,
		tar.Header{Name: "etc/.wh.gone"},
		tar.Header{Name: "etc/.wh..wh.plnk"},
		tar.Header{Name: "all/kept", Uname: "x"},
		tar.Header{Name: "all/.wh..wh..opq"},
		tar.Header{Name: "own", Uname: "x"},
		tar.Header{Name: ".wh.own"},
		tar.Header{Name: ".wh.replaced"},
		tar.Header{Name: "replaced/", Typeflag: tar.TypeDir},
		tar.Header{Name: ".wh.implied"},
		tar.Header{Name: "implied/sub/new", Uname: "x"}, // its folders have no entries
		tar.Header{Name: "after/", Typeflag: tar.TypeDir},
		tar.Header{Name: ".wh.after"},
		tar.Header{Name: ".wh..."}, // deletes "..", which is no name
	)
	checkTree(t, dir, map[string]string{
		"etc": "drwxr-xr-x 0:0", "etc/gone": "deleted", "all": "drwxr-xr-x 0:0 opaque", "all/kept": "-rwxr-xr-x 0:0 x",
		"own": "-rwxr-xr-x 0:0 x", "replaced": "drwxr-xr-x 0:0 opaque", "after": "drwxr-xr-x 0:0 opaque",
		"implied": "drwxr-xr-x 0:0 opaque", "implied/sub": "drwxr-xr-x 0:0", "implied/sub/new": "-rwxr-xr-x 0:0 x",
	})
}

func TestBombs(t *testing.T) {
	t.Parallel()
	many := make([]tar.Header, 0, 30)
	for i := range cap(many) {
		many = append(many, tar.Header{Name: fmt.Sprint("f", i)})
	}
	big := tar.Header{Name: "big", Uname: strings.Repeat("x", 1000)}
	attributes := tar.Header{Name: "a", PAXRecords: map[string]string{"SCHILY.xattr.user.a": strings.Repeat("x", 600), "SCHILY.xattr.user.b": strings.Repeat("x", 600)}}
	for name, c := range map[string]struct {
		room    *unpack.Room
		headers []tar.Header
		says    string
	}{
		"files":        {unpack.NewRoom(1<<20, 29), many, "images.max_files"},
		"all fit":      {unpack.NewRoom(1<<20, 30), many, ""},
		"size":         {unpack.NewRoom(4096+999, 10), []tar.Header{big}, "images.max_size"},
		"size fits":    {unpack.NewRoom(4096+1000, 10), []tar.Header{big}, ""},
		"empty files":  {unpack.NewRoom(29*4096, 30), many, "images.max_size"},
		"attributes":   {unpack.NewRoom(4096+1000, 10), []tar.Header{attributes}, "images.max_size"},
		"many folders": {unpack.NewRoom(1<<20, 100), []tar.Header{{Name: strings.Repeat("d/", 500) + "f"}}, "images.max_files"},
	} {
		err := unpack.Layer(t.TempDir(), layer(t, c.headers...), c.room)
		if (err == nil) != (c.says == "") || err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { return len(p), nil }

func TestRatio(t *testing.T) {
	t.Parallel()
	const size = 6 << 20
	n, err := io.Copy(io.Discard, unpack.Ratio(zeros{}, size))
	if err == nil || n < 1<<30 || n > 201*size {
		t.Errorf("read %d bytes of an endless layer: %v", n, err)
	}
	if _, err := io.Copy(io.Discard, unpack.Ratio(io.LimitReader(zeros{}, 1<<30), 1)); err != nil {
		t.Errorf("a small layer: %v", err)
	}
}

// Copy shows what overlayfs shows.
func TestCopy(t *testing.T) {
	t.Parallel()
	lower := unpacked(t,
		tar.Header{Name: "gone", Uname: "x"}, tar.Header{Name: "kept", Uname: "x", Mode: 0o4755},
		tar.Header{Name: "all/hidden", Uname: "x"}, tar.Header{Name: "dir/lower", Uname: "x"},
		tar.Header{Name: "was-file", Uname: "x"}, tar.Header{Name: "was-dir/x", Uname: "x"},
		tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: "/etc"},
	)
	upper := unpacked(t,
		tar.Header{Name: ".wh.gone"}, tar.Header{Name: "all/.wh..wh..opq"}, tar.Header{Name: "all/new", Uname: "y", Uid: 7},
		tar.Header{Name: "dir/upper", Uname: "y"}, tar.Header{Name: "dir/same", Typeflag: tar.TypeLink, Linkname: "dir/upper"},
		tar.Header{Name: "was-file/y", Uname: "y"}, tar.Header{Name: "was-dir", Uname: "y"},
		tar.Header{Name: "link/mine", Uname: "y"}, tar.Header{Name: ".wh.never"},
	)
	copied := t.TempDir()
	if err := unpack.Copy([]string{lower, upper}, copied); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{
		"kept": "urwxr-xr-x 0:0 x", "all": "drwxr-xr-x 0:0", "all/new": "-rwxr-xr-x 7:0 y", "dir": "drwxr-xr-x 0:0", "dir/lower": "-rwxr-xr-x 0:0 x",
		"dir/upper": "-rwxr-xr-x 0:0 y", "dir/same": "-rwxr-xr-x 0:0 y", "was-file": "drwxr-xr-x 0:0", "was-file/y": "-rwxr-xr-x 0:0 y",
		"was-dir": "-rwxr-xr-x 0:0 y", "link": "drwxr-xr-x 0:0", "link/mine": "-rwxr-xr-x 0:0 y",
	}
	checkTree(t, copied, want)
	root, work := t.TempDir(), t.TempDir()
	options := fmt.Sprintf("lowerdir=%s:%s,upperdir=%s,workdir=%s", upper, lower, t.TempDir(), work)
	if err := unix.Mount("overlay", root, "overlay", 0, options); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(root, unix.MNT_DETACH)
	checkTree(t, root, want)
}
