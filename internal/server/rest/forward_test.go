package rest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/server/origin"
)

// Forward keeps the Authorization header even if the Connection header lists it. Otherwise, the leader would treat the
// request as unauthenticated, and queue it with other clients' sign-ins.
func TestLeaderGetsTheCredentials(t *testing.T) {
	t.Parallel()
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Header.Get("Authorization")) }))
	defer leader.Close()
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v1/jobs", nil)
	r.Header = http.Header{"Authorization": {"Bearer token"}, "Connection": {"Authorization"}}
	err := Forward(w, r, &url.URL{Scheme: "http", Host: leader.Listener.Addr().String()}, http.DefaultTransport)
	if err != nil || w.Body.String() != "Bearer token" {
		t.Errorf("the leader got %q, error %v", w.Body, err)
	}
}

// Without TLS, Origin is the only header that says where a browser's request is from. It names the follower, so Forward must remove it.
func TestFollowersForwardRequestsOfPages(t *testing.T) {
	t.Parallel()
	leading := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if origin.Foreign(w, r) {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer leading.Close()
	target, _ := url.Parse(leading.URL)
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "http://jobs:5055/v1/jobs", nil)
	r.Header.Set("Origin", "http://jobs:5055")
	if err := Forward(w, r, target, leading.Client().Transport); err != nil || w.Code != http.StatusOK {
		t.Errorf("status %d, %v", w.Code, err)
	}
}
