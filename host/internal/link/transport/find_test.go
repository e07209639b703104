package transport

import (
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// connection has an agent find a master that tells an address, and returns why it doesn't connect there.
func connection(t *testing.T, c *config.Agent, told string) error {
	t.Helper()
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(told)) }))
	defer master.Close()
	f, err := NewFinder(c, slog.Default())
	if err != nil {
		t.Fatal(err)
	}
	conn, err := f.Dial(t.Context(), master.Listener.Addr().String())
	if err == nil {
		_ = conn.Close()
	}
	return err
}

func TestAgentConnectsToTrustedListenersOnly(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "agents", "socket")
	l, err := ListenSocket(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	plain := tcp.Addr().String()
	for _, one := range []struct {
		agent      config.Agent
		told, says string
	}{
		{config.Agent{}, SocketPrefix + path, ""},
		{config.Agent{}, SocketPrefix + path + "x", "only accepts agents on its own machine"},
		{config.Agent{}, plain, "add a tls block"},
		{config.Agent{Insecure: true}, plain, ""},
	} {
		err := connection(t, &one.agent, one.told)
		if one.says == "" && err != nil || one.says != "" && (err == nil || !strings.Contains(err.Error(), one.says)) {
			t.Errorf("an agent with insecure = %v that is told %s: %v, want %q", one.agent.Insecure, one.told, err, one.says)
		}
	}
}

func TestSocketForAgentsIsPrivate(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "agents", "socket")
	for range 2 { // the second finds what one that was killed has left
		l, err := ListenSocket(path, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		l.(trustedListener).Listener.(*net.UnixListener).SetUnlinkOnClose(false)
		info, err := os.Stat(filepath.Dir(path))
		if err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("the socket's folder has mode %v, %v", info.Mode(), err)
		}
		_ = l.Close()
	}
}

func TestAgentSaysWhatIsWrongWithAMaster(t *testing.T) {
	t.Parallel()
	for code, says := range map[int]string{
		http.StatusServiceUnavailable: "FailedPrecondition", http.StatusNotFound: "port 5050", http.StatusBadRequest: "needs a tls block",
	} {
		master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }))
		f, err := NewFinder(&config.Agent{}, slog.Default())
		if err != nil {
			t.Fatal(err)
		}
		if _, err = f.Dial(t.Context(), master.Listener.Addr().String()); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("an answer of status %d: %v, want %q", code, err, says)
		}
		master.Close()
	}
}
