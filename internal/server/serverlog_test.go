package server

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestOnlyPanicsAreLoggedAsErrors(t *testing.T) {
	t.Parallel()
	log, s := &strings.Builder{}, httptest.NewUnstartedServer(nil)
	s.Config = New(t.Context(), http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("a bug") }),
		DefaultLimits(), slog.New(slog.NewTextHandler(log, nil)))
	s.Config.ErrorLog.Print("http: noise")
	s.Start()
	if resp, err := s.Client().Get(s.URL); err == nil {
		_ = resp.Body.Close()
	}
	if s.Close(); !strings.Contains(log.String(), "level=ERROR") || !strings.Contains(log.String(), "a bug") || strings.Contains(log.String(), "noise") {
		t.Errorf("the log has %q, want only the panic", log)
	}
}
