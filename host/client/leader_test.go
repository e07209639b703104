package client

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// A change that isn't idempotent goes to the next master only if the first one can't have made it.
func TestChangesAreNotRepeated(t *testing.T) {
	t.Parallel()
	for name, first := range map[string]http.HandlerFunc{
		"crashes":    func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"is deposed": func(w http.ResponseWriter, _ *http.Request) { endpoint.Fail(w, endpoint.NotLeading()) },
		"is cut off": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "No leader elected", http.StatusServiceUnavailable)
		},
	} {
		a, b := httptest.NewServer(first), httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		defer a.Close()
		defer b.Close()
		c, _ := leader.New(leader.Config{Masters: []string{"127.0.0.1:1", a.URL, b.URL}})
		_, err := c.Operator(t.Context(), &master.Call{Type: master.Call_RESERVE_RESOURCES.Enum()})
		if want := map[bool]error{true: leader.ErrUncertain}[name != "is cut off"]; !errors.Is(err, want) {
			t.Errorf("a change at a master that %s: %v", name, err)
		}
		if _, err := (&Client{Client: c}).Agents(t.Context()); err != nil {
			t.Errorf("a read at a master that %s: %v", name, err)
		}
	}
}

func TestRedirectsKeepHTTPS(t *testing.T) {
	t.Parallel()
	s := httptest.NewTLSServer(http.RedirectHandler("http://127.0.0.1:1", http.StatusTemporaryRedirect))
	defer s.Close()
	c, _ := leader.New(leader.Config{Masters: []string{s.URL}, TLS: s.Client().Transport.(*http.Transport).TLSClientConfig})
	if _, err := (&Client{Client: c}).Agents(t.Context()); err == nil || !strings.Contains(err.Error(), "without HTTPS") {
		t.Error(err)
	}
}
