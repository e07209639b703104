package leader

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// What is wrong with how the client connects is told in terms of the flags that mend it.
func TestConnectionTrouble(t *testing.T) {
	t.Parallel()
	answer := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })
	plain := httptest.NewServer(answer)
	defer plain.Close()
	secure, strict := httptest.NewUnstartedServer(answer), httptest.NewUnstartedServer(answer)
	strict.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	for _, s := range []*httptest.Server{secure, strict} {
		s.Config.ErrorLog = log.New(io.Discard, "", 0)
		s.StartTLS()
		defer s.Close()
	}
	trusting := x509.NewCertPool()
	trusting.AddCert(secure.Certificate())
	host := func(s *httptest.Server) string { return s.Listener.Addr().String() }
	for name, tt := range map[string]struct {
		master string
		roots  *x509.CertPool
		says   string
	}{
		"http to https":           {host(secure), nil, "it uses HTTPS; pass --ca-file FILE"},
		"https to http":           {host(plain), trusting, "it uses HTTP, not HTTPS; remove --ca-file"},
		"unknown authority":       {host(secure), x509.NewCertPool(), "pass --ca-file FILE"},
		"unknown authority, none": {secure.URL, nil, "pass --ca-file FILE"},
		"another name":            {strings.Replace(host(secure), "127.0.0.1", "localhost", 1), trusting, "its certificate is for other names"},
		"client certificate":      {host(strict), trusting, "it requires a client certificate"},
		"all is well":             {host(secure), trusting, ""},
	} {
		config := Config{Masters: []string{tt.master}}
		if tt.roots != nil {
			config.TLS = &tls.Config{RootCAs: tt.roots}
		}
		c, err := New(config)
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Operator(t.Context(), &master.Call{Type: master.Call_GET_TASKS.Enum()})
		c.Close()
		switch {
		case tt.says == "" && err != nil:
			t.Errorf("%s: %v", name, err)
		case tt.says != "" && (err == nil || !strings.Contains(err.Error(), "master at "+strings.TrimPrefix(tt.master, "https://")+": ") || !strings.Contains(err.Error(), tt.says)):
			t.Errorf("%s: %v", name, err)
		case IsAway(err):
			t.Errorf("%s is waited for: %v", name, err)
		}
	}
}

// The client learns too late that a master uses HTTPS. Its user must hear that others may have seen the secret.
func TestUnencryptedCredentials(t *testing.T) {
	t.Parallel()
	secure := httptest.NewUnstartedServer(nil)
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	for principal, want := range map[string]bool{"": false, "web": true} {
		c, err := New(Config{Masters: []string{secure.Listener.Addr().String()}, Principal: principal})
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Operator(t.Context(), &master.Call{Type: master.Call_GET_TASKS.Enum()})
		c.Close()
		if err == nil || strings.Contains(err.Error(), "sent unencrypted") != want {
			t.Errorf("principal %q: %v", principal, err)
		}
	}
}
