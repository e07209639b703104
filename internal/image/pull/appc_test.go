//go:build linux

package pull

import (
	"archive/tar"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// The owner of a task reads the reports and the error.
func TestOnlyTheServerSeesAppcCredentials(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password == "hunter2" {
			w.WriteHeader(http.StatusTeapot)
		}
	}))
	defer server.Close()
	var shown string
	p := &puller{report: func(line string) { shown += line }, job: image.Job{
		Folder: t.TempDir(), Staging: t.TempDir(), Name: "app", Appc: &image.Appc{},
		Sources: image.Sources{StallTimeout: time.Hour, AppcPrefix: strings.Replace(server.URL, "//", "//me:hunter2@", 1) + "/"},
	}}
	_, err := p.appc(t.Context())
	if shown += fmt.Sprint(err); strings.Contains(shown, "hunter2") || !strings.Contains(shown, "teapot") || !strings.Contains(shown, server.URL) {
		t.Errorf("the task's owner sees: %s", shown)
	}
}

// The agent has to decode whatever a pull delivers.
func TestLargeAppcConfigurationIsNotDelivered(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		manifest, archive := `{"name": "app", "app": {"exec": ["`+strings.Repeat("x", 500<<10)+`"]}}`, tar.NewWriter(w)
		_ = archive.WriteHeader(&tar.Header{Name: "manifest", Size: int64(len(manifest))})
		_, _ = archive.Write([]byte(manifest))
		_ = archive.Close()
	}))
	defer server.Close()
	job := image.Job{
		Folder: t.TempDir(), Staging: t.TempDir(), Name: "app", Appc: &image.Appc{},
		Sources: image.Sources{StallTimeout: time.Hour, AppcPrefix: server.URL + "/", MaxBytes: 1 << 20},
	}
	for _, name := range []string{"staging", "layers"} {
		if err := os.Mkdir(filepath.Join(job.Folder, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	err := Pull(t.Context(), job, func(string) {}, func(*image.Image) error { return nil })
	if err == nil || !strings.Contains(err.Error(), "its configuration has more than") {
		t.Errorf("got %v", err)
	}
}
