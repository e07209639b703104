package tlsconfig

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
)

// issued is a certificate and its key.
type issued struct {
	*x509.Certificate

	key *ecdsa.PrivateKey
}

// issue makes a certificate that lasts for a day, or as change says. Without a signer, it signs itself.
func issue(t testing.TB, name string, signer *issued, change func(*x509.Certificate)) *issued {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return certify(t, key, name, signer, change)
}

func certify(t testing.TB, key *ecdsa.PrivateKey, name string, signer *issued, change func(*x509.Certificate)) *issued {
	t.Helper()
	cert := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: strings.HasSuffix(name, "CA"), BasicConstraintsValid: true,
	}
	if change != nil {
		change(cert)
	}
	if signer == nil {
		signer = &issued{cert, key}
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, signer.Certificate, key.Public(), signer.key)
	if err == nil {
		cert, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}
	return &issued{cert, key}
}

// trusting returns a master's tls block with these CAs.
func trusting(t testing.TB, cas ...*issued) *config.TLS {
	t.Helper()
	write := func(kind string, blocks ...[]byte) string {
		var text []byte
		for _, b := range blocks {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: b})...)
		}
		path := filepath.Join(t.TempDir(), "file.pem")
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	own := issue(t, "master", cas[0], nil)
	key, err := x509.MarshalPKCS8PrivateKey(own.key)
	if err != nil {
		t.Fatal(err)
	}
	return &config.TLS{CertFile: write("CERTIFICATE", own.Raw), KeyFile: write("PRIVATE KEY", key), CAFile: write("CERTIFICATE", raw(cas)...)}
}

func raw(chain []*issued) (all [][]byte) {
	for _, cert := range chain {
		all = append(all, cert.Raw)
	}
	return all
}

// showing returns the settings of a client that shows a chain, whatever CAs the server names.
func showing(chain ...*issued) *tls.Config {
	return &tls.Config{
		InsecureSkipVerify: true, ClientSessionCache: tls.NewLRUClientSessionCache(1), ServerName: "master", //nolint:gosec // only the server is to refuse
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &tls.Certificate{Certificate: raw(chain), PrivateKey: chain[0].key}, nil
		},
	}
}

// forged returns a chain whose intermediate certificates all sign each other, with a key that is slow to check.
func forged(t testing.TB) []*issued {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P521(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	var chain []*issued
	for i := range 7 {
		chain = append(chain, certify(t, key, "forged CA", nil, func(c *x509.Certificate) { c.DNSNames = []string{fmt.Sprint("n", i)} }))
	}
	return slices.Insert(chain, 0, issue(t, "forger", chain[0], nil))
}

// shakeHands connects a client to a master's listener for agents, and returns the master's view.
func shakeHands(master link.Handshake, client *tls.Config) (tls.ConnectionState, error) {
	l, done := bufconn.Listen(64<<10), make(chan struct{})
	go func() {
		defer close(done)
		if theirs, err := l.Dial(); err == nil {
			_, _ = tls.Client(theirs, client).Read(make([]byte, 1))
		}
	}()
	ours, err := l.Accept()
	if err != nil {
		return tls.ConnectionState{}, err
	}
	defer func() { ours.Close(); <-done }()
	conn, err := master(ours)
	if err != nil {
		return tls.ConnectionState{}, err
	}
	return conn.ConnectionState(), nil
}

func masterTrusting(t testing.TB, cas ...*issued) link.Handshake {
	t.Helper()
	key, err := peer.NewKey(strings.Repeat("k", 32))
	if err != nil {
		t.Fatal(err)
	}
	handshake, err := ForAgents(trusting(t, cas...), key, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return handshake
}

func TestChainsOfClients(t *testing.T) {
	t.Parallel()
	root := issue(t, "root CA", nil, nil)
	upper := issue(t, "upper CA", root, nil)
	lower := issue(t, "lower CA", upper, nil)
	client, direct := issue(t, "client", lower, nil), issue(t, "client", root, nil)
	impostor := issue(t, "root CA", nil, nil)
	past := func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }
	expired := issue(t, "old CA", root, past)
	forServers := issue(t, "client", root, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} })
	for name, c := range map[string]struct {
		chain []*issued
		err   string
	}{
		"signed by the CA":        {[]*issued{direct}, ""},
		"with intermediates":      {[]*issued{client, lower, upper}, ""},
		"in another order":        {[]*issued{client, root, upper, impostor, lower}, ""},
		"an intermediate missing": {[]*issued{client, lower}, "unknown authority"},
		"the CA's name":           {[]*issued{issue(t, "client", impostor, nil), impostor}, "unknown authority"},
		"signed by a client":      {[]*issued{issue(t, "admin", direct, nil), direct}, "unknown authority"},
		"expired":                 {[]*issued{issue(t, "client", root, past)}, "expired"},
		"an expired intermediate": {[]*issued{issue(t, "client", expired, nil), expired}, "expired"},
		"only for servers":        {[]*issued{forServers}, "incompatible key usage"},
		"without the key":         {[]*issued{{direct.Certificate, impostor.key}}, "invalid signature"},
		"too long":                {slices.Repeat([]*issued{direct}, 9), "shown 9 certificates"},
		// If the forger's keys were tried, the error would be about the limit of 100 signatures.
		"forged": {forged(t), "unknown authority"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := shakeHands(masterTrusting(t, root), showing(c.chain...))
			if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("the listener for agents says %v, want %q", err, c.err)
			}
			checkOverHTTP(t, root, c.chain, c.err)
		})
	}
}

// checkOverHTTP checks that a client's request comes with a chain to the CA, or that its handshake fails for a reason.
func checkOverHTTP(t *testing.T, root *issued, chain []*issued, reason string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	files, out := trusting(t, root), make(lines, 10)
	secure, err := ForHTTP(files, []*config.Authentication{{Scheme: "certificate", CAFile: files.CAFile}}, slog.New(slog.NewTextHandler(out, nil)))
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if chains := r.TLS.VerifiedChains; len(chains) != 1 || !chains[0][len(chains[0])-1].Equal(root.Certificate) {
			t.Errorf("the request has the chains %v", chains)
		}
	})}
	go s.Serve(secure.Listener(l))
	defer s.Close()
	client := http.Client{Transport: &http.Transport{TLSClientConfig: showing(chain...), DisableKeepAlives: true}}
	for range 2 { // the second one resumes the session
		resp, err := client.Get("https://" + l.Addr().String())
		if err == nil {
			resp.Body.Close()
		}
		if (err == nil) != (reason == "") {
			t.Errorf("the request ends with %v, want %q", err, reason)
		}
	}
	if reason != "" {
		if line := <-out; !strings.Contains(line, reason) {
			t.Errorf("the log has %q, want %q", line, reason)
		}
	}
}

// lines is a log that a test can wait for.
type lines chan string

func (l lines) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}

func TestSessionEndsWithItsChain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		within := func(d time.Duration) func(*x509.Certificate) {
			return func(c *x509.Certificate) { c.NotAfter = time.Now().Add(d) }
		}
		root, brief := issue(t, "root CA", nil, nil), issue(t, "brief CA", nil, within(2*time.Hour))
		middle := issue(t, "middle CA", root, within(time.Hour))
		try := func(what string, client *tls.Config, reason string, cas ...*issued) {
			t.Helper()
			s, err := shakeHands(masterTrusting(t, cas...), client)
			if (err == nil) != (reason == "") || err != nil && !strings.Contains(err.Error(), reason) || s.DidResume != (what == "again") {
				t.Errorf("%s: resumed %t, error %v", what, s.DidResume, err)
			}
		}
		throughMiddle, fromBrief := showing(issue(t, "agent", middle, nil), middle), showing(issue(t, "agent", brief, nil))
		for _, client := range []*tls.Config{throughMiddle, fromBrief} {
			try("first", client, "", root, brief)
			try("again", client, "", root, brief)
		}
		try("the CA is removed", fromBrief, "unknown authority", root)
		time.Sleep(90 * time.Minute)
		try("the intermediate has expired", throughMiddle, "expired", root, brief)
		time.Sleep(time.Hour)
		try("the CA has expired", fromBrief, "expired", root, brief)
	})
}

// BenchmarkHandshake includes the client's work.
func BenchmarkHandshake(b *testing.B) {
	root := issue(b, "root CA", nil, nil)
	master := masterTrusting(b, root)
	for name, chain := range map[string][]*issued{"valid": {issue(b, "agent", root, nil)}, "forged": forged(b)} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				_, _ = shakeHands(master, showing(chain...))
			}
		})
	}
}
