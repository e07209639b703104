//go:build unix

package machine

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/configs"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
)

// A test can't set the machine's clock, so the fake master reports a wrong time instead.
func TestJoinWithWrongClock(t *testing.T) {
	t.Parallel()
	for role, skew := range map[join.Role]time.Duration{join.AgentRole: -time.Hour, join.MasterRole: 2 * time.Minute} {
		var master *httptest.Server
		master = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var a join.Application
			if json.NewDecoder(r.Body).Decode(&a) == nil && !a.DryRun {
				t.Errorf("%s: the token was used", role)
			}
			w.Header().Set("Date", time.Now().Add(skew).UTC().Format(http.TimeFormat))
			json.NewEncoder(w).Encode(join.Cluster{CAs: master.Certificate().Raw, Masters: []string{r.Host}})
		}))
		defer master.Close()
		token := &bootstrap.Token{Role: role, Masters: []string{master.Listener.Addr().String()}, Fingerprint: clusterca.Fingerprint(master.Certificate())}
		dir := filepath.Join(t.TempDir(), "machine")
		m, err := Open(dir, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		err = m.Join(t.Context(), token, Options{Foreground: true, Settings: Settings{Port: 1}})
		if err == nil || !strings.Contains(err.Error(), "clock") || !strings.Contains(err.Error(), "timedatectl") || exists(dir) {
			t.Errorf("%s: got %v; the folder exists: %t", role, err, exists(dir))
		}
	}
}

func TestShippedFilesAreRecognized(t *testing.T) {
	t.Parallel()
	for _, d := range allDaemons() {
		text, err := configs.Files.ReadFile(string(d) + ".hcl")
		if err != nil || !isShipped(d, text) || isShipped(d, append(text, "# edited\n"...)) {
			t.Errorf("%s: %v", d, err)
		}
	}
}

// If a folder is a symlink to another disk, setAside keeps the link and moves the content. The folder then counts as empty.
func TestSetAsideKeepsLinks(t *testing.T) {
	t.Parallel()
	disk, link := t.TempDir(), filepath.Join(t.TempDir(), "agent")
	os.WriteFile(filepath.Join(disk, "volume"), []byte("data"), 0o600)
	os.Symlink(disk, link)
	folders, err := setAside(link)
	if err != nil || len(folders) != 1 {
		t.Fatal(folders, err)
	}
	if text, _ := os.ReadFile(filepath.Join(folders[0], "volume")); string(text) != "data" || !isLink(link) || hasData(link) {
		t.Errorf("the volume has %q; link: %t; data: %t", text, isLink(link), hasData(link))
	}
}
