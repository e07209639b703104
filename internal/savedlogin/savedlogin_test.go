package savedlogin

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// isolate gives a test its own folder for logins, and clears any MEZZO_ environment variables.
func isolate(t *testing.T) {
	t.Helper()
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "MEZZO_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv(FolderVariable, t.TempDir())
}

func save(t *testing.T, l Login) {
	t.Helper()
	if err := Save(l); err != nil {
		t.Fatal(err)
	}
}

func parseFlags(t *testing.T, line string) *Flags {
	t.Helper()
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	f := AddFlags(set, leader.FromEnvironment())
	if err := set.Parse(strings.Fields(line)); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestWhichLoginIsUsed(t *testing.T) {
	isolate(t)
	save(t, Login{Name: "staging", Masters: []string{"https://s:5050"}})
	save(t, Login{Name: "prod", Masters: []string{"https://a:5050", "https://b:5050"}})
	for line, want := range map[string]string{
		"": "prod", "--login staging": "staging", "--master B:5050": "prod", "--master s:5050": "staging",
		"--master a:5050,s:5050": "", "--master http://a:5050": "", "--master a:5060": "", "--master 127.0.0.1:5050": "",
		"--master zk://a:5050/mesos": "", "--ca-file other.pem": "", "--login staging --master a:5050": "error", "--login ../prod": "error",
	} {
		l, found, err := parseFlags(t, line).Saved()
		got := ""
		if err != nil {
			got = "error"
		} else if found {
			got = l.Name
		}
		if got != want {
			t.Errorf("%q: got %q (%v), want %q", line, got, err, want)
		}
	}
}

func TestWithoutOwnCAOnlyKnownHostsGetTheSecret(t *testing.T) {
	isolate(t)
	save(t, Login{Name: "prod", Masters: []string{"https://a:5050"}, Schedulers: []string{"jobs:5055"}, Principal: "alice", Secret: "s"})
	c, err := parseFlags(t, "").Client()
	if err != nil {
		t.Fatal(err)
	}
	for address, allowed := range map[string]bool{"a:5055": true, "jobs:5055": true, "other:5055": false, "http://a:5055": false} {
		if _, err := c.Parse(address); (err == nil) != allowed {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestLoginLearnsNewMasters(t *testing.T) {
	isolate(t)
	second := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer second.Close()
	first := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Mezzo-Masters"] = []string{r.Host, second.Listener.Addr().String()}
	}))
	save(t, Login{Name: "prod", Masters: []string{first.URL}})
	for range 2 {
		c, err := parseFlags(t, "").Client()
		if err != nil {
			t.Fatal(err)
		}
		resp, err := c.Do(t.Context(), leader.Request{Method: http.MethodGet, Path: "/"})
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		first.Close()
	}
}

func TestDamagedLoginCanBeRemoved(t *testing.T) {
	isolate(t)
	save(t, Login{Name: "prod", Masters: []string{"https://a:5050"}})
	dir, _ := Folder()
	if err := os.WriteFile(filepath.Join(dir, "prod.json"), []byte(`{"secret": "hunt`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := parseFlags(t, "").Client(); err == nil || !strings.Contains(err.Error(), "mezzo logout prod") {
		t.Errorf("got %v", err)
	}
	if err := Remove("prod"); err != nil || Current() != "" || len(Names()) > 0 {
		t.Errorf("%v; left are %q and %q", err, Current(), Names())
	}
}
