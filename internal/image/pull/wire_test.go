//go:build linux

package pull

import (
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// Passwords and images don't travel without TLS, except on this machine or where the operator allows it.
func TestPlainHTTP(t *testing.T) {
	t.Parallel()
	p := &puller{job: image.Job{Sources: image.Sources{Insecure: []string{"known.example:5000"}}}}
	for url, allowed := range map[string]bool{
		"http://localhost:5000/v2/": true, "http://127.8.8.8/v2/": true, "http://[::1]:80/v2/": true, "http://known.example:5000/v2/": true,
		"http://known.example/v2/": false, "http://other.example/v2/": false, "http://localhost.example/v2/": false,
	} {
		r, err := http.NewRequest(http.MethodGet, url, nil)
		if err != nil {
			t.Fatal(err)
		}
		transport, err := p.job.Sources.Endpoints().Transport(t.Context(), r.URL.Host, r.URL.Host)
		if err != nil {
			t.Fatal(err)
		}
		// Nothing is sent.
		if _, err := transport.Proxy(r); (err == nil) != allowed || err != nil && !strings.Contains(err.Error(), "insecure_registries") {
			t.Errorf("%s: %v", url, err)
		}
	}
}

// A lookup could return ::1 first. If the registry listens only on 127.0.0.1, any user can take its port on ::1.
func TestLocalhostIsNotLookedUp(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
		DNSStart: func(lookup httptrace.DNSStartInfo) { t.Errorf("looked up %s", lookup.Host) },
	})
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.Replace(server.URL, "127.0.0.1", "localhost", 1), nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := newWire(&puller{job: image.Job{Sources: image.Sources{StallTimeout: time.Hour}}}, "").RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
}

func TestCredentialsByRepository(t *testing.T) {
	t.Parallel()
	keys, err := newKeychain(image.Job{DockerConfig: `{"auths": {
		"https://index.docker.io/v1/": {"username": "hub", "password": "x"},
		"example.com": {"username": "all", "password": "x"},
		"example.com/team": {"username": "team", "password": "x"}}}`})
	if err != nil {
		t.Fatal(err)
	}
	for repository, want := range map[string]string{
		"index.docker.io/library/redis": "hub", "example.com/app": "all", "example.com/team/app": "team", "example.com/teamwork/app": "all",
		"example.org/app": "",
	} {
		a, err := keys.Resolve(resource(repository))
		if err != nil {
			t.Fatal(err)
		}
		c, err := a.Authorization()
		if err != nil || c.Username != want {
			t.Errorf("%s: %+v (%v)", repository, c, err)
		}
	}
	for _, bad := range []string{"{", `{"auths": {"a": {"auth": "?"}}}`, `{"auths": {"a": {"auth": "c2VjcmV0"}}}`} {
		if _, err := newKeychain(image.Job{DockerConfig: bad}); err == nil || strings.Contains(err.Error(), "c2VjcmV0") {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

type resource string

func (r resource) String() string      { return string(r) }
func (r resource) RegistryStr() string { return strings.SplitN(string(r), "/", 2)[0] }
