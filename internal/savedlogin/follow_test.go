package savedlogin

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

type authority struct {
	*x509.Certificate

	key *ecdsa.PrivateKey
}

// newAuthority returns a CA. One that is limited allows no CAs below it.
func newAuthority(t *testing.T, limited bool) authority {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: rand.Text()}, NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: limited, KeyUsage: x509.KeyUsageCertSign,
	}
	return authority{authority{template, key}.sign(t, template, key), key}
}

func (a authority) sign(t *testing.T, template *x509.Certificate, key *ecdsa.PrivateKey) *x509.Certificate {
	der, err := x509.CreateCertificate(rand.Reader, template, a.Certificate, key.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	cert, _ := x509.ParseCertificate(der)
	return cert
}

func (a authority) pem() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.Raw}))
}

// serve starts a server with a certificate for an address. Each of the former CAs signs a link to a.
func (a authority) serve(t *testing.T, address string, former ...authority) string {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	chain := [][]byte{a.sign(t, &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(address)}, NotAfter: a.NotAfter}, key).Raw}
	for _, old := range former {
		chain = append(chain, old.sign(t, a.Certificate, a.key).Raw)
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: append(chain, a.Raw), PrivateKey: key}}}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.URL
}

func TestLoginFollowsTheCA(t *testing.T) {
	for _, limited := range []bool{false, true} {
		isolate(t)
		old, next := newAuthority(t, limited), newAuthority(t, false)
		// ask sends a request with the saved login, and checks its error and the CA that the login has afterward.
		ask := func(what, master, problem string, want authority) {
			t.Helper()
			l, _ := Load("work")
			l.Masters = []string{master}
			save(t, l)
			c, err := parseFlags(t, "").Client()
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			resp, err := c.Do(t.Context(), leader.Request{Method: http.MethodGet, Path: "/"})
			if err == nil {
				resp.Body.Close()
			}
			if (err == nil) != (problem == "") || err != nil && !strings.Contains(Advise(err).Error(), problem) {
				t.Errorf("%s (limited: %v): got %v, want %q", what, limited, err, problem)
			}
			if l, _ := Load("work"); l.CA != want.pem() {
				t.Errorf("%s (limited: %v): the login has the wrong CA", what, limited)
			}
		}
		save(t, Login{Name: "work", Masters: []string{"https://unused"}, CA: old.pem()})
		ask("before", old.serve(t, "127.0.0.1"), "", old)
		ask("no link", next.serve(t, "127.0.0.1"), "--fingerprint", old)
		ask("a stranger's link", next.serve(t, "127.0.0.1", newAuthority(t, false)), "--fingerprint", old)
		ask("another address", next.serve(t, "127.0.0.2", old), "for other names", next)
		save(t, Login{Name: "work", Masters: []string{"https://unused"}, CA: old.pem()})
		ask("a link", next.serve(t, "127.0.0.1", old), "", next)
		ask("the old CA afterward", old.serve(t, "127.0.0.1"), "--fingerprint", next)
	}
}
