//go:build unix

package pack

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// folder creates a folder with the given files. The content "-> TARGET" creates a symlink. In TARGET, ROOT stands for the folder's path.
func folder(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "project")
	for name, content := range files {
		path := filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o755))
		if to, isLink := strings.CutPrefix(content, "-> "); isLink {
			must(t, os.Symlink(strings.Replace(to, "ROOT", dir, 1), path))
		} else {
			must(t, os.WriteFile(path, []byte(content), 0o644))
		}
	}
	return dir
}

// packed returns an archive, and its files and links by name.
func packed(t *testing.T, o Options) (Archive, map[string]*tar.Header) {
	t.Helper()
	var b bytes.Buffer
	a, err := Write(t.Context(), &b, o)
	must(t, err)
	content, err := gzip.NewReader(&b)
	must(t, err)
	found := map[string]*tar.Header{}
	for r := tar.NewReader(content); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return a, found
		}
		if must(t, err); h.Typeflag != tar.TypeDir {
			found[h.Name] = h
		}
	}
}

func hasFiles(t *testing.T, o Options, want ...string) {
	t.Helper()
	_, found := packed(t, o)
	if got := slices.Sorted(maps.Keys(found)); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("%s has %q, want %q", o.Source, got, want)
	}
}

func TestIgnoresWhatGitDoes(t *testing.T) {
	t.Parallel()
	dir := folder(t, map[string]string{
		".gitignore": "\ufeff*.log\r\n!keep.log\r\n/build\r\ndata/\r\n!data/wanted\r\n**/tmp/*.o\r\n\\#odd\r\n.env\r\n", "a.log": "", "keep.log": "",
		"#odd": "", "build/out": "", "data/wanted": "", "main.py": "", "src/build/kept": "", "src/data": "", "src/.env": "", "src/x/tmp/a.o": "",
		"src/.gitignore": "!debug.log\n/local\n", "src/debug.log": "", "src/other.log": "", "src/local": "", "src/x/local": "", "test/debug.log": "",
		"only/.gitignore": "*\n!*/\n!*.py\n", "only/deep/a.py": "", "only/deep/b.txt": "",
	})
	git := func(dir string, args ...string) []string {
		c := exec.CommandContext(t.Context(), "git", args...)
		c.Dir, c.Env = dir, []string{"GIT_CONFIG_NOSYSTEM=1"}
		out, err := c.Output()
		must(t, err)
		return strings.Fields(string(out))
	}
	git(dir, "init", "-q")
	for _, source := range []string{dir, filepath.Join(dir, "src"), filepath.Join(dir, "src", "x")} {
		hasFiles(t, Options{Source: source}, git(source, "ls-files", "--others", "--exclude-standard")...)
	}
	hasFiles(t, Options{Source: filepath.Join(dir, "build")}, "out") // an ignored folder is packed if it's the source
}

func TestAllAndOwnPatterns(t *testing.T) {
	t.Parallel()
	dir := folder(t, map[string]string{".git/HEAD": "", ".gitignore": "a\nb", ".mezzoignore": "!b\nc", "a": "", "b": "", "c": ""})
	hasFiles(t, Options{Source: dir}, ".gitignore", ".mezzoignore", "b")
	hasFiles(t, Options{Source: dir, All: true}, ".git/HEAD", ".gitignore", ".mezzoignore", "a", "b")
}

func TestDigestDependsOnlyOnContent(t *testing.T) {
	t.Parallel()
	files := map[string]string{"run.sh": "true", "lib/a": "a", "link": "-> ROOT/lib/a"}
	one, other := folder(t, files), folder(t, files)
	script := filepath.Join(other, "run.sh")
	must(t, errors.Join(os.Chmod(script, 0o660), os.Chtimes(script, time.Time{}, time.Unix(1e9, 0))))
	first, _ := packed(t, Options{Source: one})
	if second, _ := packed(t, Options{Source: other}); first.Digest != second.Digest {
		t.Error("times, permissions or the folder's path change the digest")
	}
	must(t, os.Chmod(script, 0o700))
	if third, found := packed(t, Options{Source: other}); third.Digest == first.Digest || found["run.sh"].Mode != 0o755 {
		t.Errorf("an executable file has the mode %o", found["run.sh"].Mode)
	}
	if single, found := packed(t, Options{Source: filepath.Join(one, "link")}); single.File != "link" || found["link"].Size != 1 {
		t.Errorf("a single file: %+v", single)
	}
}

// If a library upgrade changes the digest, the next `mezzo job run` replaces every job that has an upload.
func TestDigestStaysTheSame(t *testing.T) {
	t.Parallel()
	var numbers strings.Builder
	for n := range 50_000 {
		fmt.Fprintln(&numbers, n*n)
	}
	a, _ := packed(t, Options{Source: folder(t, map[string]string{"squares": numbers.String(), "lib/empty": ""})})
	if a.Digest != "sha256:3d92aa87fcfeee8e4a9817105a9d34148f3e0e7c77d9e1c41d2209b18d7e5e41" {
		t.Errorf("the digest is %s", a.Digest)
	}
}

func TestLinks(t *testing.T) {
	t.Parallel()
	for to, want := range map[string]string{
		"../a": "../a", "missing": "missing", "link": "link", "ROOT/a": "../a", "../../project/a": "../a",
		"/etc/passwd": "", "../../missing": "", "top/..": "",
	} {
		o := Options{Source: folder(t, map[string]string{"a": "", "in/top": "-> ..", "in/link": "-> " + to})}
		if want != "" {
			if _, found := packed(t, o); found["in/link"].Linkname != want {
				t.Errorf("a link to %s leads to %s", to, found["in/link"].Linkname)
			}
		} else if _, err := Write(t.Context(), io.Discard, o); err == nil || !strings.Contains(err.Error(), "in/link leads out of the folder") {
			t.Errorf("a link to %s: %v", to, err)
		}
	}
}

func TestBadSources(t *testing.T) {
	t.Parallel()
	noise := make([]byte, 200_000)
	_, _ = rand.Read(noise)
	dir := folder(t, map[string]string{"data/set": "x" + string(noise), "main.py": "pass"})
	must(t, syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600))
	if a, found := packed(t, Options{Source: dir}); len(found) != 2 || len(a.Warnings) != 1 || !strings.HasPrefix(a.Warnings[0], "pipe is left out") {
		t.Errorf("with a pipe: %+v", a)
	}
	if a, err := Write(t.Context(), io.Discard, Options{Source: dir, MaxSize: 100_000}); !errors.Is(err, ErrTooLarge) || a.Largest[0].Name != "data/" {
		t.Errorf("over the limit: %+v, %v", a, err)
	}
	script := filepath.Join(dir, "main.py")
	for _, test := range []struct {
		want string
		o    Options
	}{
		{"doesn't exist", Options{Source: filepath.Join(dir, "nope")}},
		{"neither a folder nor a file", Options{Source: filepath.Join(dir, "pipe")}},
		{"main.py has shrunk", Options{Source: dir, Progress: func(int64, int64) { _ = os.Truncate(script, 0) }}},
		{"read main.py: ", Options{Source: dir, Progress: func(int64, int64) { _ = os.Remove(script) }}}, // remove it: chmod wouldn't stop root
	} {
		if _, err := Write(t.Context(), io.Discard, test.o); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %v, want %q", err, test.want)
		}
	}
}
