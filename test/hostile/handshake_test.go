//go:build linux

package hostile

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Handshakes take little memory, even if their messages are much larger once they're parsed.
func TestHandshakesThatGrow(t *testing.T) {
	for _, c := range []struct {
		name, port string
		times      int
		send       func(t *testing.T, address string) func(net.Conn)
	}{
		{"huge certificates", "listen", 40, showURIs(tls.VersionTLS12, 125_000)},
		{"URIs", "agent_listen", 150, showURIs(tls.VersionTLS13, 14_000)},
		{"URIs", "raft_listen", 150, showURIs(tls.VersionTLS13, 14_000)},
		{"protocols", "agent_listen", 7000, offerProtocols},
	} {
		t.Run(c.name+" to "+c.port, func(t *testing.T) {
			site, address := masterWithTLS(t, c.port)
			before := site.Master.PeakMemory()
			stallHandshakes(t, address, c.times, c.send(t, address))
			taken := site.Master.PeakMemory() - before
			if t.Logf("they took %d MB", taken); taken > 200 {
				t.Fail()
			}
		})
	}
}

// Each port has its own budget, and a stranger can fill them at the same time.
func TestHandshakesOnBothPorts(t *testing.T) {
	c, agents := masterWithTLS(t, "agent_listen")
	before, hello := c.Master.PeakMemory(), offerProtocols(t, "")
	var floods sync.WaitGroup
	for _, address := range []string{c.Address, agents} {
		floods.Go(func() {
			stallHandshakes(t, address, 4000, func(conn net.Conn) {
				hello(conn)
				_, _ = conn.Write([]byte{23, 3, 3, 64, 0}) // the server reserves 16 KiB for this record
			})
		})
	}
	floods.Wait()
	taken := c.Master.PeakMemory() - before
	if t.Logf("they took %d MB", taken); taken > 200 {
		t.Fail()
	}
}

// stallHandshakes opens n connections, and calls send for each. They stay open until the test ends.
func stallHandshakes(t *testing.T, address string, n int, send func(net.Conn)) {
	for range n {
		conn, err := net.DialTimeout("tcp", address, cluster.Timeout)
		if err != nil {
			t.Error(err)
			return
		}
		t.Cleanup(func() { conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(cluster.Timeout))
		send(conn)
	}
	_, _ = certificateOf(address) // it comes after the others
}

// masterWithTLS starts a master that asks for certificates on the port with the given setting, and returns that port's address.
func masterWithTLS(t *testing.T, port string) (*cluster.Cluster, string) {
	dir, address := t.TempDir(), cluster.FreeAddress(t)
	if r := cluster.Command(t, "mezzo", "tls", "init", "--dir", dir, "--host", "here,127.0.0.1"); r.Status != 0 {
		t.Fatal(r)
	}
	if err := os.WriteFile(filepath.Join(dir, "raft.key"), []byte(strings.Repeat("k", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	settings := map[string]string{
		"agent_listen": fmt.Sprintf("agent_listen = %q", address),
		"raft_listen":  fmt.Sprintf("raft_listen = %q\nraft_key_file = \"%s/raft.key\"", address, dir),
	}
	c := cluster.New(t, cluster.Site{NoAuthorizer: true, Master: fmt.Sprintf(`%s
		tls {
			cert_file                  = "%[2]s/here/cert.pem"
			key_file                   = "%[2]s/here/key.pem"
			ca_file                    = "%[2]s/here/ca.pem"
			require_client_certificate = true
		}`, settings[port], dir)})
	c.Master.Start()
	t.Cleanup(func() { c.Master.End(syscall.SIGTERM) })
	if port == "listen" {
		address = c.Address
	}
	cluster.Eventually(t, "the port", func() error { _, err := certificateOf(address); return err })
	return c, address
}

// certificateOf returns the certificate that a server shows to everybody.
func certificateOf(address string) ([]byte, error) {
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: cluster.Timeout}, "tcp", address, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0].Raw, nil
}

// showURIs returns a client that shows the server's own certificate, and one with many empty URIs. Then it keeps the server waiting.
func showURIs(version uint16, uris int) func(*testing.T, string) func(net.Conn) {
	return func(t *testing.T, address string) func(net.Conn) {
		public, key, _ := ed25519.GenerateKey(nil)
		list, _ := asn1.Marshal(asn1.RawValue{Tag: asn1.TagSequence, IsCompound: true, Bytes: bytes.Repeat([]byte{0x86, 0}, uris)})
		template := &x509.Certificate{ExtraExtensions: []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 17}, Value: list}}}
		junk, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
		if err != nil {
			t.Fatal(err)
		}
		own, err := certificateOf(address)
		if err != nil {
			t.Fatal(err)
		}
		conf := &tls.Config{
			InsecureSkipVerify: true, MaxVersion: version, CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256},
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				return &tls.Certificate{Certificate: [][]byte{own, junk}, PrivateKey: key}, nil
			},
		}
		after := map[uint16]int{tls.VersionTLS12: 4, tls.VersionTLS13: 2}[version] // records after the certificates
		return func(conn net.Conn) { _ = tls.Client(&stopping{Conn: conn, without: after}, conf).Handshake() }
	}
}

// offerProtocols returns a client whose hello has the usual length, but is mostly a list of protocols. It never answers the server.
func offerProtocols(*testing.T, string) func(net.Conn) {
	var hello bytes.Buffer
	conf := &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}, NextProtos: slices.Repeat([]string{"p"}, 690)}
	_ = tls.Client(&recording{to: &hello}, conf).Handshake()
	return func(conn net.Conn) {
		_, _ = conn.Write(hello.Bytes())
		_, _ = conn.Read(make([]byte, 1))
	}
}

// recording is a client's connection to nowhere.
type recording struct {
	net.Conn

	to io.Writer
}

func (r *recording) Read([]byte) (int, error)    { return 0, io.EOF }
func (r *recording) Write(b []byte) (int, error) { return r.to.Write(b) }

// stopping is a client's connection that leaves out the last records of its answer to the server, and then fails.
type stopping struct {
	net.Conn

	without  int
	answered bool
}

func (s *stopping) Read(b []byte) (int, error) {
	s.answered = true
	return s.Conn.Read(b)
}

func (s *stopping) Write(b []byte) (int, error) {
	if !s.answered {
		return s.Conn.Write(b)
	}
	var starts []int
	for at := 0; at < len(b); at += 5 + int(binary.BigEndian.Uint16(b[at+3:])) {
		starts = append(starts, at)
	}
	if len(starts) > s.without {
		_, _ = s.Conn.Write(b[:starts[len(starts)-s.without]]) // the server may have closed it
	}
	return 0, io.ErrClosedPipe
}

// A stranger with a few addresses could keep a daemon's CPUs busy with these.
func TestSlowestKeyExchangeIsRefused(t *testing.T) {
	_, address := masterWithTLS(t, "listen")
	for curve, want := range map[tls.CurveID]bool{tls.CurveP384: true, tls.CurveP521: false} {
		conn, err := tls.DialWithDialer(&net.Dialer{Timeout: cluster.Timeout}, "tcp", address,
			&tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{curve}})
		if (err == nil) != want {
			t.Errorf("%s: got error %v", curve, err)
		}
		if err == nil {
			conn.Close()
		}
	}
}
