package api_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// The agent may be root, but it doesn't read for clients what the task's user couldn't read.
func TestFilesOfOtherUsers(t *testing.T) {
	t.Parallel()
	const nobody = 65534
	m := newMachine(t, nil)
	spec := m.run("F1", "t1")
	if err := os.Chown(spec.Sandbox, nobody, nobody); err != nil {
		t.Fatalf("this test must run as root: %v", err)
	}
	for name, c := range map[string]struct {
		owner  int
		mode   os.FileMode
		status int
	}{"own": {nobody, 0o600, 200}, "public": {0, 0o644, 200}, "moved-here": {0, 0o640, 404}} {
		path := filepath.Join(spec.Sandbox, name)
		if err := errors.Join(os.WriteFile(path, []byte("x"), c.mode), os.Chown(path, c.owner, c.owner)); err != nil {
			t.Fatal(err)
		}
		if resp, text := m.get(t, "/files/download?path="+path); resp.StatusCode != c.status {
			t.Errorf("%s: got %s %q", name, resp.Status, text)
		}
	}
}

func TestFiles(t *testing.T) {
	t.Parallel()
	m := newMachine(t, nil)
	spec := m.run("F1", "t1")
	box := spec.Sandbox
	write := func(name, data string) {
		if err := os.WriteFile(filepath.Join(box, name), []byte(data), 0o640); err != nil {
			t.Fatal(err)
		}
	}
	write("stdout", "0123456789")
	write("big", strings.Repeat("x", 100_000))
	write("page.html", "<script>")
	if err := os.Mkdir(filepath.Join(box, "sub"), 0o755); err != nil {
		t.Fatal(err)
	}
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("secret"), 0o644); err != nil {
		t.Fatal(err)
	}
	for link, to := range map[string]string{"out": secret, "up": "../../../..", "in": "stdout", "dir": "sub"} {
		if err := os.Symlink(to, filepath.Join(box, link)); err != nil {
			t.Fatal(err)
		}
	}
	if err := syscall.Mkfifo(filepath.Join(box, "pipe"), 0o644); err != nil {
		t.Fatal(err)
	}
	latest := "/frameworks/F1/executors/t1/runs/latest"
	for _, tt := range []struct {
		path   string
		status int
		body   string
	}{
		{"/files/read?offset=0&length=4&path=" + latest + "/stdout", 200, `{"data":"0123","offset":0}`},
		{"/files/read?offset=8&path=" + box + "/stdout", 200, `{"data":"89","offset":8}`},
		{"/files/read?offset=-1&path=" + latest + "/stdout", 200, `{"data":"","offset":10}`},
		{"/files/read?path=" + latest + "/stdout", 200, `{"data":"","offset":10}`},
		{"/files/read?offset=99&path=" + latest + "/stdout", 200, `{"data":"","offset":99}`},
		{"/files/read?jsonp=cb&offset=0&length=2&path=/frameworks/F1/executors/t1/runs/" + spec.ID + "/stdout", 200, `cb({"data":"01","offset":0})`},
		{"/files/read?offset=abc&path=" + latest + "/stdout", 400, "Failed to parse offset: Failed to convert 'abc' to number.\n"},
		{"/files/read?offset=-2&path=" + latest + "/stdout", 400, "Negative offset provided: -2.\n"},
		{"/files/read?offset=0&path=" + latest + "/sub", 400, "Cannot read a directory."},
		{"/files/read?offset=0&path=" + latest + "/in", 200, `{"data":"0123456789","offset":0}`},
		{"/files/read?offset=0&path=" + latest + "/out", 404, ""},
		{"/files/read?offset=0&path=" + latest + "/up/etc/passwd", 404, ""},
		{"/files/read?offset=0&path=" + latest + "/pipe", 404, ""},
		{"/files/read?offset=0&path=" + latest + "/../latest/stdout", 404, ""},
		{"/files/read?offset=0&path=/nope", 404, ""},
		{"/files/read?offset=0&path=/etc/passwd", 404, ""},
		{"/files/read", 400, "Expecting 'path=value' in query.\n"},
		{"/files/browse", 400, "Expecting 'path=value' in query.\n"},
		{"/files/browse?path=" + latest + "/../../../../../../../etc", 404, ""},
		{"/files/browse?path=" + latest + "/stdout", 200, "[]"},
		{"/files/download?path=/nope", 404, "404 Not Found."},
		{"/files/download?path=" + latest + "/sub", 400, "Cannot download a directory."},
		{"/files/download?path=" + latest + "/stdout", 200, "0123456789"},
	} {
		if resp, body := m.get(t, tt.path); resp.StatusCode != tt.status || body != tt.body {
			t.Errorf("%s: got %d %q, want %d %q", tt.path, resp.StatusCode, body, tt.status, tt.body)
		}
	}
	_, body := m.get(t, "/files/read?offset=0&path="+latest+"/big")
	var piece struct{ Data string }
	if err := json.Unmarshal([]byte(body), &piece); err != nil || len(piece.Data) != 65536 {
		t.Errorf("/files/read: got %d bytes, %v; want 65536 bytes", len(piece.Data), err)
	}
	resp, _ := m.get(t, "/files/download?path="+latest+"/page.html")
	if resp.Header.Get("Content-Type") != "application/octet-stream" || resp.Header.Get("Content-Disposition") != "attachment; filename=page.html" ||
		resp.Header.Get("X-Content-Type-Options") != "nosniff" {
		t.Errorf("/files/download of a page: got header %v", resp.Header)
	}
	_, body = m.get(t, "/files/browse?path="+latest)
	var entries []struct {
		Path, Mode string
		Size       int64
		Nlink      int
	}
	if err := json.Unmarshal([]byte(body), &entries); err != nil || len(entries) != 9 {
		t.Fatalf("/files/browse: got %s, %v; want 9 files", body, err)
	}
	if first := entries[0]; first.Path != latest+"/big" || first.Mode != "-rw-r-----" || first.Size != 100_000 || first.Nlink != 1 {
		t.Errorf("/files/browse: the first file is %+v", first)
	}
	_, body = m.get(t, "/files/debug")
	if !strings.Contains(body, `"`+latest+`":"`+box+`"`) {
		t.Errorf("/files/debug: got %s", body)
	}
}

func TestSandboxesOfOthersAreForbidden(t *testing.T) {
	t.Parallel()
	p := &policy{filter: func(_ authorizer.Subject, a authorizer.Action) *authorizer.FilterAnswer {
		if a != authorizer.AccessSandbox && a != authorizer.ViewFramework && a != authorizer.ViewContainer {
			return nil
		}
		field := authorizer.Field("framework", "principal")
		if a == authorizer.ViewFramework {
			field = authorizer.Field("principal")
		}
		own := authorizer.Compare(authorizer.Eq, field, authorizer.Const(authorizer.StringValue("p-F1")))
		if a == authorizer.ViewFramework {
			own = authorizer.OneOf(own, authorizer.Compare(authorizer.Eq, field, authorizer.Const(authorizer.StringValue("p-F3"))))
		}
		return &authorizer.FilterAnswer{Predicate: own, Revision: "r1"}
	}}
	m := newMachine(t, p)
	for _, f := range []string{"F1", "F2", "F3"} {
		spec := m.run(f, "t"+f)
		if err := os.WriteFile(filepath.Join(spec.Sandbox, "stdout"), []byte(f), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	file := func(f string) string {
		return "/files/read?offset=0&path=/frameworks/" + f + "/executors/t" + f + "/runs/latest/stdout"
	}
	if resp, body := m.get(t, file("F1")); resp.StatusCode != 200 || body != `{"data":"F1","offset":0}` {
		t.Errorf("own sandbox: got %d %s, want 200", resp.StatusCode, body)
	}
	// If the framework is visible, its sandbox is forbidden. Otherwise, it doesn't seem to exist.
	for f, status := range map[string]int{"F2": 404, "F3": 403} {
		if resp, body := m.get(t, file(f)); resp.StatusCode != status {
			t.Errorf("sandbox of %s: got %d %s, want %d", f, resp.StatusCode, body, status)
		}
	}
	if _, body := m.get(t, "/files/debug"); !strings.Contains(body, "/F1/") || strings.Contains(body, "/F2/") {
		t.Errorf("/files/debug: got %s, want only F1", body)
	}
	for _, path := range []string{"/state", "/containers"} {
		if _, body := m.get(t, path); !strings.Contains(body, `"F1"`) || strings.Contains(body, `"F2"`) {
			t.Errorf("%s: got %s, want only F1", path, body)
		}
	}
	if resp, text := m.post(t, `{"type": "GET_TASKS"}`); !strings.Contains(text, `"tF1"`) || strings.Contains(text, `"tF2"`) {
		t.Errorf("GET_TASKS: got %d %s, want only tF1", resp.StatusCode, text)
	}
	p.setDown(true)
	if resp, _ := m.get(t, file("F1")); resp.StatusCode != 503 {
		t.Errorf("while the authorizer is down: got %s, want 503", resp.Status)
	}
	if resp, _ := m.post(t, `{"type": "GET_FLAGS"}`); resp.StatusCode != 503 {
		t.Errorf("GET_FLAGS while the authorizer is down: got %s, want 503", resp.Status)
	}
}
