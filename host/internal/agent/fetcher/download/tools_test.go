//go:build linux

package download_test

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher/download"
)

// shell runs a script in a folder, and returns its output.
func shell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", "umask 022; "+script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

// The fetcher extracts the same files from an archive as GNU tar and unzip do.
func TestSameAsTarAndUnzip(t *testing.T) {
	t.Parallel()
	const files = `mkdir -p app/conf app/empty; echo ok >app/conf/x; printf '#!/bin/sh\n' >app/run; chmod 750 app/run; `
	const links = files + `ln -s /etc/hostname app/absolute; ln -s ../../../up app/out; ln -s loop app/loop; ln -s conf/x app/in; `
	const special = links + `ln app/run app/hard; ln -P app/absolute app/hard-absolute; mkfifo -m 640 app/pipe; `
	const untar, unzip = "tar -xpf ../a", "unzip -q ../a"
	for name, c := range map[string]struct{ pack, unpack string }{
		"venv.tar.gz":     {`/usr/bin/python3 -m venv --without-pip venv; tar -czf ../a venv`, untar},
		"special.tar":     {special + `tar -cf ../a app`, untar},
		"pax.tar.xz":      {special + `tar --format=pax -c app | xz -9 >../a`, untar},
		"v7.tgz":          {files + `tar --format=v7 -czf ../a app`, untar},
		"labeled.tar":     {files + `tar --label=backup -cf ../a app`, untar},
		"listed.tar":      {files + `tar --listed-incremental=../list -cf ../a app`, untar},
		"repeated.tar":    {files + `tar -cf ../a app app/run`, untar},
		"empty.tar.gz":    {`tar -czf ../a -T /dev/null`, untar},
		"plain.tar.gz":    {files + `tar -cf ../a app`, untar},
		"bzip2.tar.gz":    {files + `tar -cjf ../a app`, untar},
		"zstd.tar.gz":     {files + `tar -c app | zstd -q >../a`, untar},
		"twice.tar.gz":    {files + `tar -cz app | gzip >../a`, "zcat <../a | tar -xzp"},
		"gzip.tar":        {files + `tar -czf ../a app`, untar},
		"named.tar":       {`echo x >BZh9; tar -cf ../a BZh9`, untar},
		"tar.zip":         {files + `tar -czf ../a app`, untar},
		"zip.tar.gz":      {files + `zip -qr ../a.zip app; mv ../a.zip ../a`, unzip},
		"links.zip":       {links + `zip -qry ../a.zip app; mv ../a.zip ../a`, unzip},
		"bzip2.zip":       {files + `seq 9999 >app/n; zip -qr -Z bzip2 ../a.zip app; mv ../a.zip ../a`, unzip},
		"with-script.zip": {files + `zip -qr ../a.zip app; cat app/run ../a.zip >../a; zip -qA ../a`, unzip},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			unpacksAlike(t, name, c.pack, c.unpack)
		})
	}
}

func TestJar(t *testing.T) {
	t.Parallel()
	unpacksAlike(t, "app.zip", `mkdir -p app/conf; echo ok >app/conf/x; jar -cf ../app.jar app; mv ../app.jar ../a`, "unzip -q ../a")
}

// unpacksAlike runs the pack script, which must create the archive ../a. It then checks that the fetcher extracts the same
// files as the unpack script.
func unpacksAlike(t *testing.T, name, pack, unpack string) {
	t.Helper()
	dir := t.TempDir()
	shell(t, dir, "mkdir from want; (cd from; "+pack+"); cd want; "+unpack)
	sandbox, _, err := fetch(t, download.Config{}, fetcher.URI{Value: filepath.Join(dir, "a"), OutputFile: name, Extract: true})
	if err != nil {
		t.Fatal(err)
	}
	shell(t, sandbox, "rm "+name)
	if got, want := tree(t, sandbox), tree(t, filepath.Join(dir, "want")); !maps.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	const hardLinks = "find . ! -type d -links +1 | sort"
	if got, want := shell(t, sandbox, hardLinks), shell(t, filepath.Join(dir, "want"), hardLinks); got != want {
		t.Errorf("got the hard links %q, want %q", got, want)
	}
}

// Holes take no space, and don't count toward the limit. Data does.
func TestSparseFiles(t *testing.T) {
	t.Parallel()
	for _, format := range []string{"gnu", "pax --sparse-version=0.0", "pax --sparse-version=0.1", "pax --sparse-version=1.0"} {
		dir := t.TempDir()
		shell(t, dir, `truncate -s 9000001 disk; seq 20000 >>disk; truncate -s 30000001 disk; tar --sparse --format=`+format+` -cf a.tar disk`)
		uri := fetcher.URI{Value: filepath.Join(dir, "a.tar"), Extract: true}
		sandbox, _, err := fetch(t, download.Config{MaxBytes: 1 << 20}, uri)
		if err != nil {
			t.Fatalf("%s: %v", format, err)
		}
		shell(t, sandbox, "cmp disk "+dir+"/disk")
		var s syscall.Stat_t
		if err := syscall.Stat(filepath.Join(sandbox, "disk"), &s); err != nil || s.Blocks*512 > 1<<20 {
			t.Errorf("%s: the file takes %d blocks: %v", format, s.Blocks, err)
		}
		if _, _, err := fetch(t, download.Config{MaxBytes: 200_000}, uri); err == nil || !strings.Contains(err.Error(), "fetcher_max_size") {
			t.Errorf("%s: with room for the archive only, got %v", format, err)
		}
	}
}

func TestZipFromWindows(t *testing.T) {
	t.Parallel()
	archive := makeZip(t, zip.FileHeader{Name: `app\conf\`}, zip.FileHeader{Name: `app\conf\x`, Comment: "x"}, zip.FileHeader{Name: "fixed", ExternalAttrs: 1})
	sandbox, _, err := fetch(t, download.Config{}, fetcher.URI{Value: writeFile(t, filepath.Join(t.TempDir(), "a.zip"), archive), Extract: true})
	if got := tree(t, sandbox); err != nil || got["app/conf"] != "drwxr-xr-x" || got["app/conf/x"] != "-rw-r--r-- x" || got["fixed"] != "-r--r--r-- " {
		t.Errorf("got %q, %v", got, err)
	}
}

// A symlink may point anywhere, but no later archive entry or URI can modify the file or folder that it points to.
func TestNothingChangesThroughLinks(t *testing.T) {
	t.Parallel()
	outside := t.TempDir()
	victim := writeFile(t, filepath.Join(outside, "victim"), []byte("kept"))
	const describe = "find . -printf '%p %m %n %s %T@\n'"
	before := shell(t, outside, describe)
	links := writeFile(t, filepath.Join(t.TempDir(), "links.tar"), makeTar(t,
		tar.Header{Name: "folder", Typeflag: tar.TypeSymlink, Linkname: outside},
		tar.Header{Name: "file", Typeflag: tar.TypeSymlink, Linkname: victim},
		tar.Header{Name: "up", Typeflag: tar.TypeSymlink, Linkname: strings.Repeat("../", 30) + outside},
	))
	for _, name := range []string{"file", "folder", "up", "folder/victim", "up/victim", "folder/new", "up/new/deeper"} {
		second := []fetcher.URI{{Value: links, OutputFile: name}}
		for _, h := range []tar.Header{
			{Name: name, Uname: "evil", Mode: 0o777}, {Name: name, Typeflag: tar.TypeDir, Mode: 0o777}, {Name: name, Typeflag: tar.TypeFifo, Mode: 0o777},
			{Name: name, Typeflag: tar.TypeSymlink, Linkname: "x"}, {Name: name, Typeflag: tar.TypeLink, Linkname: "links.tar"},
			{Name: "copy", Typeflag: tar.TypeLink, Linkname: name},
		} {
			second = append(second, fetcher.URI{Value: writeFile(t, filepath.Join(t.TempDir(), "a.tar"), makeTar(t, h)), Extract: true})
		}
		for i, u := range second {
			request := download.Request{URIs: []fetcher.URI{{Value: links, Extract: true}, u}, Sandbox: opened(t, t.TempDir())}
			if err := download.New(download.Config{}).Fetch(t.Context(), request); err == nil && strings.Contains(name, "/") {
				t.Errorf("%s, attempt %d: no error", name, i)
			}
			if after := shell(t, outside, describe); after != before {
				t.Fatalf("%s, attempt %d: outside is now %q, was %q", name, i, after, before)
			}
		}
	}
}

func TestContentEncoding(t *testing.T) {
	t.Parallel()
	archive := compressed(t, makeTar(t, tar.Header{Name: "x", Uname: "ok"}), "gz")
	text := compressed(t, []byte("ok"), "gz")
	base := server(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write(map[string][]byte{
			"/a.tar.gz": archive, "/a.tar": archive, "/download": archive, "/twice.tgz": compressed(t, archive, "gz"), "/x.gz": text, "/x": text,
		}[r.URL.Path])
	})
	for name, output := range map[string]string{"a.tar.gz": "", "a.tar": "", "download": "a.tgz", "twice.tgz": "", "x.gz": "", "x": ""} {
		sandbox, _, err := fetch(t, download.Config{}, fetcher.URI{Value: base + "/" + name, OutputFile: output, Extract: true})
		if got := tree(t, sandbox)["x"]; err != nil || got != "-rw-r--r-- ok" {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
		if got, _ := os.ReadFile(filepath.Join(sandbox, name)); name == "a.tar.gz" && !bytes.Equal(got, archive) {
			t.Error("the archive in the sandbox isn't the one on the server")
		}
	}
}
