package download_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher/download"
)

// fetch fetches one URI into a new sandbox, and returns the sandbox and the log.
func fetch(t *testing.T, c download.Config, u fetcher.URI) (sandbox, log string, err error) {
	t.Helper()
	sandbox = filepath.Join(t.TempDir(), "sandbox")
	if err := os.Mkdir(sandbox, 0o755); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	err = download.New(c).Fetch(t.Context(), download.Request{URIs: []fetcher.URI{u}, Sandbox: opened(t, sandbox), Log: &out})
	return sandbox, out.String(), err
}

// opened opens a sandbox until the test ends.
func opened(t *testing.T, sandbox string) *os.Root {
	t.Helper()
	root, err := os.OpenRoot(sandbox)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = root.Close() })
	return root
}

// tree returns the content of a folder: for each name the mode and content, or the target of a link.
func tree(t *testing.T, folder string) map[string]string {
	t.Helper()
	out := map[string]string{}
	err := filepath.WalkDir(folder, func(path string, e fs.DirEntry, err error) error {
		if err != nil || path == folder {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		name, err := filepath.Rel(folder, path)
		if err != nil {
			return err
		}
		content := ""
		switch {
		case info.Mode().IsRegular():
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			content = " " + string(b)
		case info.Mode()&fs.ModeSymlink != 0:
			to, err := os.Readlink(path)
			if err != nil {
				return err
			}
			out[name] = "-> " + to
			return nil
		}
		out[name] = info.Mode().String() + content
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func server(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s.URL
}

func writeFile(t *testing.T, name string, content []byte) string {
	t.Helper()
	if err := os.WriteFile(name, content, 0o644); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestFetch(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	local := writeFile(t, filepath.Join(home, "data.txt"), []byte("local"))
	base := server(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, "/remote", http.StatusFound)
		case "/remote", "/run.sh", "/x.tar", "/a b":
			_, _ = io.WriteString(w, "remote")
		default:
			http.NotFound(w, r)
		}
	})
	for name, c := range map[string]struct {
		uri  fetcher.URI
		want map[string]string
	}{
		"file":           {fetcher.URI{Value: "file://" + local}, map[string]string{"data.txt": "-rw-r--r-- local"}},
		"file localhost": {fetcher.URI{Value: "file://localhost" + local}, map[string]string{"data.txt": "-rw-r--r-- local"}},
		"path":           {fetcher.URI{Value: local}, map[string]string{"data.txt": "-rw-r--r-- local"}},
		"relative":       {fetcher.URI{Value: "data.txt"}, map[string]string{"data.txt": "-rw-r--r-- local"}},
		"http":           {fetcher.URI{Value: base + "/remote"}, map[string]string{"remote": "-rw-r--r-- remote"}},
		"http query":     {fetcher.URI{Value: base + "/remote?x=/y/z#frag"}, map[string]string{"remote": "-rw-r--r-- remote"}},
		"escaped":        {fetcher.URI{Value: base + "/a%20b"}, map[string]string{"a b": "-rw-r--r-- remote", "a%20b": "-rw-r--r-- remote"}},
		"redirect":       {fetcher.URI{Value: base + "/moved"}, map[string]string{"moved": "-rw-r--r-- remote"}},
		"executable":     {fetcher.URI{Value: base + "/run.sh", Executable: true}, map[string]string{"run.sh": "-rwxr-xr-x remote"}},
		"executable wins over extract": {
			fetcher.URI{Value: base + "/x.tar", Executable: true, Extract: true}, map[string]string{"x.tar": "-rwxr-xr-x remote"},
		},
		"not an archive": {fetcher.URI{Value: base + "/remote", Extract: true}, map[string]string{"remote": "-rw-r--r-- remote"}},
		"output file": {
			fetcher.URI{Value: base + "/remote", OutputFile: "a/b/c.txt"},
			map[string]string{"a": "drwxr-xr-x", "a/b": "drwxr-xr-x", "a/b/c.txt": "-rw-r--r-- remote"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sandbox, log, err := fetch(t, download.Config{FrameworksHome: home}, c.uri)
			if err != nil {
				t.Fatal(err)
			}
			got := tree(t, sandbox)
			for n, w := range c.want {
				if got[n] != w {
					t.Errorf("%s is %q, want %q", n, got[n], w)
				}
			}
			if len(got) != len(c.want) {
				t.Errorf("got %v", got)
			}
			if !strings.Contains(log, "Fetching URI '"+c.uri.Value+"'") {
				t.Errorf("log %q", log)
			}
		})
	}
}

func TestErrors(t *testing.T) {
	t.Parallel()
	base := server(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/cut":
			w.Header().Set("Content-Length", "100")
			_, _ = io.WriteString(w, "short")
		case "/big":
			_, _ = io.WriteString(w, strings.Repeat("x", 2000))
		case "/announced":
			w.Header().Set("Content-Length", "2000")
			_, _ = io.WriteString(w, strings.Repeat("x", 2000))
		case "/loop":
			http.Redirect(w, r, "/loop", http.StatusFound)
		default:
			http.NotFound(w, r)
		}
	})
	pipe := filepath.Join(t.TempDir(), "pipe")
	makePipe(t, pipe)
	for value, c := range map[string]struct{ output, says string }{
		base + "/missing":             {"", "404 Not Found"},
		base + "/cut":                 {"", "unexpected EOF"},
		base + "/big":                 {"", "more than 1000 bytes when unpacked, the limit of this agent's fetcher_max_size"},
		base + "/announced":           {"", "more than 1000 bytes"},
		base + "/loop":                {"", "redirects"},
		"http://127.0.0.1:1/x":        {"", "connection refused"},
		"file:///no/such/file":        {"", "no such file"},
		"file:///tmp":                 {"", "not a regular file"},
		"file://" + pipe:              {"", "not a regular file"},
		"file://otherhost/etc/passwd": {"", "otherhost"},
		"relative/file":               {"", "frameworks_home"},
		"ftp:///x":                    {"", "names no host"},
		"hdfs://host/x":               {"", `"hdfs"`},
		"http:///x":                   {"", "names no host"},
		"http://host/":                {"", "end in a file name"},
		"http://host":                 {"", "end in a file name"},
		"http://host/..":              {"", "end in a file name"},
		"file:":                       {"", "names no file"},
		"http://h/%zz":                {"", "invalid URL escape"},
		"":                            {"", "empty"},
		"http://host/a":               {"/etc/x", "not a path within the sandbox"},
		"http://host/b":               {"../x", "not a path within the sandbox"},
		"http://host/c":               {"a/../../x", "not a path within the sandbox"},
		"http://host/d":               {".", "not a path within the sandbox"},
	} {
		t.Run(strings.ReplaceAll(value, "/", "_"), func(t *testing.T) {
			t.Parallel()
			_, log, err := fetch(t, download.Config{MaxBytes: 1000}, fetcher.URI{Value: value, OutputFile: c.output})
			if err == nil || !strings.Contains(err.Error(), c.says) || !strings.Contains(err.Error(), "fetch URI '"+value+"'") {
				t.Errorf("error %v", err)
			}
			if err != nil && !strings.Contains(log, err.Error()) {
				t.Errorf("log %q", log)
			}
		})
	}
}

func TestSecretsAreRedacted(t *testing.T) {
	t.Parallel()
	base := server(t, http.NotFound)
	secret := strings.Replace(base, "http://", "http://me:s3cret@", 1) + "/x"
	_, log, err := fetch(t, download.Config{}, fetcher.URI{Value: secret})
	if err == nil || strings.Contains(err.Error()+log, "s3cret") {
		t.Errorf("error %v, log %q", err, log)
	}
	_, log, err = fetch(t, download.Config{}, fetcher.URI{Value: "http://me:s3cret@host:bad port/x"})
	if err == nil || strings.Contains(err.Error()+log, "s3cret") {
		t.Errorf("error %v, log %q", err, log)
	}
}

func TestNothingIsFetchedBeforeAllIsChecked(t *testing.T) {
	t.Parallel()
	base := server(t, func(http.ResponseWriter, *http.Request) { t.Error("something was fetched") })
	err := download.New(download.Config{}).Fetch(t.Context(), download.Request{
		URIs: []fetcher.URI{{Value: base + "/a"}, {Value: "nonsense://x"}}, Sandbox: opened(t, t.TempDir()),
	})
	if err == nil {
		t.Error("no error")
	}
}

func TestCancel(t *testing.T) {
	t.Parallel()
	started := make(chan struct{})
	base := server(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "x")
		_ = http.NewResponseController(w).Flush()
		close(started)
		<-r.Context().Done()
	})
	ctx, cancel := context.WithCancelCause(t.Context())
	reason := errors.New("no longer wanted")
	go func() {
		<-started
		cancel(reason)
	}()
	err := download.New(download.Config{}).Fetch(ctx, download.Request{URIs: []fetcher.URI{{Value: base + "/x"}}, Sandbox: opened(t, t.TempDir())})
	if !errors.Is(err, reason) {
		t.Error(err)
	}
}

// stalled is a transport whose responses send a few bytes slowly, and then nothing.
type stalled struct {
	every time.Duration
	bytes int
}

func (s stalled) RoundTrip(r *http.Request) (*http.Response, error) {
	read, write := io.Pipe()
	go func() {
		for range s.bytes {
			time.Sleep(s.every)
			_, _ = write.Write([]byte("x"))
		}
		<-r.Context().Done()
		write.CloseWithError(r.Context().Err())
	}()
	return &http.Response{StatusCode: http.StatusOK, Body: read, ContentLength: -1, Request: r}, nil
}

func TestStall(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		f := download.New(download.Config{Transport: stalled{every: 50 * time.Second, bytes: 3}})
		err := f.Fetch(t.Context(), download.Request{URIs: []fetcher.URI{{Value: "http://host/x"}}, Sandbox: opened(t, folder)})
		if err == nil || !strings.Contains(err.Error(), "the download stalled: nothing received for 1m0s") {
			t.Error(err)
		}
		// What comes slowly does not stall.
		if took := time.Since(begun); took != 210*time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

func TestNoWayOut(t *testing.T) {
	t.Parallel()
	outside := t.TempDir()
	source := writeFile(t, filepath.Join(outside, "source"), []byte("content"))
	sandbox := t.TempDir()
	// The task's user may have put this into the sandbox.
	for name, to := range map[string]string{"folder": outside, "up": "..", "file": filepath.Join(outside, "victim")} {
		if err := os.Symlink(to, filepath.Join(sandbox, name)); err != nil {
			t.Fatal(err)
		}
	}
	for output, allowed := range map[string]bool{"folder/x": false, "up/x": false, "file": true} {
		err := download.New(download.Config{}).Fetch(t.Context(), download.Request{
			URIs: []fetcher.URI{{Value: source, OutputFile: output}}, Sandbox: opened(t, sandbox),
		})
		if (err == nil) != allowed {
			t.Errorf("%s: %v", output, err)
		}
	}
	if got := tree(t, outside); len(got) != 1 {
		t.Errorf("outside of the sandbox: %v", got)
	}
	if got := tree(t, sandbox)["file"]; got != "-rw-r--r-- content" {
		t.Errorf("the link was not replaced: %q", got)
	}
}

// The limits apply to all URIs of a task together.
func TestLimitsAreForAllURIs(t *testing.T) {
	t.Parallel()
	source := writeFile(t, filepath.Join(t.TempDir(), "source"), make([]byte, 400))
	get := func(c download.Config) error {
		uris := []fetcher.URI{{Value: source, OutputFile: "a"}, {Value: source, OutputFile: "b"}, {Value: source, OutputFile: "c"}}
		return download.New(c).Fetch(t.Context(), download.Request{URIs: uris, Sandbox: opened(t, t.TempDir())})
	}
	for name, c := range map[string]struct {
		config download.Config
		says   string
	}{
		"all fit":        {download.Config{MaxBytes: 1200, MaxFiles: 3}, ""},
		"too many bytes": {download.Config{MaxBytes: 1199}, "fetcher_max_size"},
		"too many files": {download.Config{MaxFiles: 2}, "fetcher_max_files"},
	} {
		if err := get(c.config); (err == nil) != (c.says == "") || err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
