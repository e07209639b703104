package api_test

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/api/signin"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

func TestPrincipalThatFillsTheAuditLogIsRefused(t *testing.T) {
	t.Parallel()
	audit := auth.NewAuditor(slog.New(slog.DiscardHandler))
	for range 20_000 { // enough for minutes
		audit.Record(t.Context(), auth.Entry{Principal: auth.Principal{Name: "alice"}, Object: strings.Repeat("\x01", 1000)})
	}
	c := newCluster(t, options{authn: basic(t), change: func(m *api.MasterConfig) {
		m.Audit, m.Extra = audit, signin.New(signin.Config{Authenticator: basic(t), Audit: audit}).Routes()
	}})
	for _, path := range []string{"/api/v1", schedulerPath, "/auth/session"} {
		resp, text := c.post(t, path, `{"type": "GET_HEALTH"}`, as("alice", "a")...)
		if resp.StatusCode != http.StatusServiceUnavailable || !strings.Contains(text, "audit log") {
			t.Errorf("%s: got %d %q, want 503", path, resp.StatusCode, text)
		}
	}
	c.subscribe(t, `{"user": "root", "name": "x"}`, as("bob", "b")...)
}
