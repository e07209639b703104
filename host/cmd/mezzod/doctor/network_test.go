package doctor

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// expect checks that the findings have exactly one problem, or none if want is empty. The format of want is
// "STATE: DETAIL $ FIX", where DETAIL and FIX are substrings of the problem's Detail and Fix.
func expect(t *testing.T, want string, found ...[]Finding) {
	t.Helper()
	problems := slices.DeleteFunc(slices.Concat(found...), func(f Finding) bool { return f.State == OK })
	if want == "" && len(problems) == 0 {
		return
	}
	state, rest, _ := strings.Cut(want, ": ")
	detail, fix, _ := strings.Cut(rest, " $ ")
	if len(problems) != 1 || problems[0].State != State(state) || !strings.Contains(problems[0].Detail, detail) || !strings.Contains(problems[0].Fix, fix) {
		t.Errorf("want %q, got %+v", want, problems)
	}
}

func TestMissingConfiguration(t *testing.T) {
	t.Parallel()
	expect(t, "error: no such file $ mezzo doctor FILE", Run(t.Context(), filepath.Join(t.TempDir(), "agent.hcl"), nil))
}

func TestRegistryCertificates(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	host, certs := server.Listener.Addr().String(), t.TempDir()
	check := func(i config.Images, more ...string) []Finding {
		i.CertsDir = certs
		return checkRegistries(t.Context(), &i, more)
	}
	ca := filepath.Join(certs, host, "ca.crt")
	for _, i := range []config.Images{
		{Registry: host},
		{Registry: "docker.io", Mirrors: map[string]string{"docker.io": host}},
		{Registry: "/images", DockerConfig: config.DockerConfig(fmt.Sprintf(`{"auths": {"https://%s/v2/": {}}}`, host))},
	} {
		expect(t, "error: unknown CA $ install -D -m 644 ca.crt "+ca, check(i))
	}
	expect(t, "", check(config.Images{Registry: host, InsecureRegistries: []string{"127.0.0.0/8"}}))

	write := func(data []byte) {
		if err := os.MkdirAll(filepath.Dir(ca), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(ca, data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write(server.Certificate().Raw)
	expect(t, "error: PEM $ ls -l", check(config.Images{Registry: host}))
	write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	if found := check(config.Images{Registry: "/images"}); len(found) != 1 || !strings.Contains(found[0].Detail, host+" is valid until") {
		t.Errorf("with the CA: %+v", found)
	}
}

func TestPlainRegistries(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	images := &config.Images{Registry: server.Listener.Addr().String()}
	expect(t, "warning: status 404 $ ", checkRegistries(t.Context(), images, nil))
	server.Close()
	expect(t, "error: refused $ ", checkRegistries(t.Context(), images, nil))
}

// The server closes the first connection, which is the HTTPS attempt, without responding.
func TestInsecureRegistryWithoutHTTPS(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	var first sync.Once
	server.Config.ConnState = func(c net.Conn, _ http.ConnState) { first.Do(func() { _ = c.Close() }) }
	server.Start()
	defer server.Close()
	host := server.Listener.Addr().String()
	expect(t, "", checkRegistries(t.Context(), &config.Images{Registry: host, InsecureRegistries: []string{host}}, nil))
}

func TestClockOfMaster(t *testing.T) {
	t.Parallel()
	for skew, want := range map[time.Duration]string{0: "", time.Hour: "error: off from $ " + syncClock, -time.Hour: "error: off from $ " + syncClock} {
		master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Date", time.Now().Add(skew).UTC().Format(http.TimeFormat))
			_, _ = io.WriteString(w, r.Context().Value(http.LocalAddrContextKey).(fmt.Stringer).String())
		}))
		expect(t, want, checkMasters(t.Context(), &config.Agent{Insecure: true, Masters: []string{master.Listener.Addr().String()}}))
		master.Close()
	}
}
