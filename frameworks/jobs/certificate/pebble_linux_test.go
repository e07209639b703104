package certificate

import (
	"context"
	"crypto"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/crypto/acme"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// serveLoopbackDNS gives every name the address 127.0.0.1.
func serveLoopbackDNS(t *testing.T) (address string) {
	t.Helper()
	conn := must(net.ListenPacket("udp", "127.0.0.1:0"))
	t.Cleanup(func() { conn.Close() })
	go dns.ActivateAndServe(nil, conn, dns.HandlerFunc(func(w dns.ResponseWriter, question *dns.Msg) {
		answer := new(dns.Msg).SetReply(question)
		if q := question.Question[0]; q.Qtype == dns.TypeA {
			answer.Answer = []dns.RR{must(dns.NewRR(q.Name + " 1 IN A 127.0.0.1"))}
		}
		_ = w.WriteMsg(answer)
	}))
	return conn.LocalAddr().String()
}

// startPebble runs an ACME server that validates challenges against the given front doors, and rejects some nonces.
func startPebble(t *testing.T, doors *httptest.Server) *job.ACME {
	t.Helper()
	if _, err := exec.LookPath("pebble"); err != nil && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	free := must(net.Listen("tcp", "127.0.0.1:0"))
	free.Close()
	dir, own := t.TempDir(), selfSigned()
	_, port, _ := net.SplitHostPort(doors.Listener.Addr().String())
	config := fmt.Sprintf(`{"pebble": {"listenAddress": %q, "certificate": "tls.pem", "privateKey": "tls.pem", "httpPort": %s}}`, free.Addr(), port)
	for name, content := range map[string]string{"tls.pem": own.both(), "pebble.json": config} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	pebble := exec.CommandContext(t.Context(), "pebble", "-config", "pebble.json", "-dnsserver", serveLoopbackDNS(t))
	pebble.Dir, pebble.Env = dir, []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=5"}
	if err := pebble.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = pebble.Wait() })
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if conn, err := net.Dial("tcp", free.Addr().String()); err == nil {
			conn.Close()
			break
		}
	}
	return &job.ACME{Email: "ops@shop.test", Directory: "https://" + free.Addr().String() + "/dir", CA: own.certificatePEM()}
}

func TestPebble(t *testing.T) {
	t.Parallel()
	shop, lost := Claim{Team: "shop", Host: "shop.test"}, Claim{Team: "shop", Host: "lost.test"}
	w := newWorld(t, shop)
	firstTerm, depose := context.WithCancel(t.Context())
	defer depose()
	var trials atomic.Int32
	doors := httptest.NewServer(http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
		token := path.Base(r.URL.Path)
		if token != trialToken {
			depose() // the first leader loses leadership in the middle of its certificate order
		}
		isLoading := token == trialToken && trials.Add(1) < 3
		if isLoading || token != trialToken && strings.HasPrefix(r.Host, lost.Host) {
			http.NotFound(answer, r)
			return
		}
		fmt.Fprintf(answer, "%s.%s", token, w.stored().thumbprint())
	}))
	t.Cleanup(doors.Close)
	w.demand.ACME, w.demand.Doors = startPebble(t, doors), []string{doors.Listener.Addr().String()}
	if w.order(firstTerm, 0); trials.Load() != 3 {
		t.Errorf("the order began after %d trials, but the door needs 3", trials.Load())
	}
	w.expect(shop, "", "being ordered")

	w.failOver()
	w.demand.Claims = []Claim{lost, shop}
	if n := w.order(t.Context(), firstPause); n != 2 {
		t.Fatalf("%d orders, want 2", n)
	}
	first := w.served(shop.Host)
	if strings.Count(first, "BEGIN CERTIFICATE") < 2 {
		t.Fatalf("no certificate with a chain: %+v", w.stored().status(shop, w.now))
	}
	w.expect(shop, first, "")
	w.expect(lost, "", "404")

	// A route that comes back gets its old certificate.
	w.demand.Claims = nil
	w.after(time.Second)
	w.expect(shop, "", "isn't served")
	w.demand.Claims = []Claim{shop}
	w.failOver()
	if w.order(t.Context(), time.Hour) != 0 || w.served(shop.Host) != first {
		t.Error("the certificate wasn't kept")
	}

	if w.order(t.Context(), w.stored().host(shop.Host).Issued.renewal().Sub(w.now)) == 0 || w.served(shop.Host) == first {
		t.Errorf("the certificate wasn't renewed: %+v", w.stored().status(shop, w.now))
	}
	w.replaceKnownKeys(shop)
	w.demand.Claims = nil
	w.after(0)
	if w.after(retention); len(w.stored().hostNames()) > 0 {
		t.Errorf("%v are still stored", w.stored().hostNames())
	}
}

// replaceKnownKeys checks that a compromise brings a new account and a new certificate, once, and ends the old ones.
func (w *world) replaceKnownKeys(c Claim) {
	w.now = time.Now().UTC() // Pebble's certificates are from the real time
	old, thumbprint, former := w.served(c.Host), w.stored().thumbprint(), w.keeper.orders.issuer
	w.apply("other", job.Change{Notes: map[string]string{job.CompromiseNote: w.now.Format(time.RFC3339)}})
	w.demand.Compromise = DemandOf(w.states).Compromise
	if w.order(w.Context(), 0) != 1 || w.served(c.Host) == old || w.stored().thumbprint() == thumbprint {
		w.Fatalf("the keys weren't replaced: %+v", w.stored().status(c, w.now))
	}
	if w.failOver(); w.order(w.Context(), time.Hour) != 0 {
		w.Error("a new leader has ordered the certificate again")
	}
	if _, err := former.client(former.key).AuthorizeOrder(w.Context(), acme.DomainIDs(c.Host)); err == nil {
		w.Error("the old account can still order certificates")
	}
	// The server refuses to revoke a certificate twice, but the client hides that.
	var answers statuses
	client, pair := former.client(former.key), must(tls.X509KeyPair([]byte(old), []byte(old)))
	answers.next, client.HTTPClient = former.web.Transport, &http.Client{Transport: &answers}
	err := client.RevokeCert(w.Context(), pair.PrivateKey.(crypto.Signer), pair.Certificate[0], acme.CRLReasonUnspecified)
	if err != nil || answers.last == http.StatusOK {
		w.Errorf("the old certificate wasn't revoked: status %d, error %v", answers.last, err)
	}
}

// statuses remembers the status of the last response.
type statuses struct {
	next http.RoundTripper
	last int
}

func (s *statuses) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := s.next.RoundTrip(r)
	if err == nil {
		s.last = response.StatusCode
	}
	return response, err
}
