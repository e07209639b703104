// Package tlsconfig turns a daemon's tls block into the TLS settings of its listeners and clients. It decides which
// certificates are accepted, and warns of problems with the daemon's own certificate.
package tlsconfig

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// serverTLS returns the TLS settings with the daemon's certificate, or nil without a tls block.
func serverTLS(c *config.TLS) (*tls.Config, error) {
	if c == nil {
		return nil, nil
	}
	cert, err := pemfile.KeyPair(c.CertFile, c.KeyFile)
	if err != nil {
		return nil, c.At("cert_file", fmt.Errorf("read certificate: %w", err))
	}
	conf := &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS12}
	if c.Joined() {
		JoinStore(c).Follow(conf)
	}
	return conf, nil
}

// Mutual returns the TLS settings for connections between masters and agents, and the CAs in the tls block. Both sides
// need a certificate from one of those CAs. If c is nil, all results are nil.
func Mutual(c *config.TLS) (*tls.Config, []*x509.Certificate, error) {
	conf, err := serverTLS(c)
	if conf == nil || err != nil {
		return nil, nil, err
	}
	cas, err := ReadCAs(c.CAFile)
	if err != nil {
		return nil, nil, c.At("ca_file", err)
	}
	conf.RootCAs = certificate.SignedBy(cas).CAs()
	return conf, cas, nil
}

// ForAgents returns the TLS handshake for agents' connections, or nil without a tls block. It uses Mutual's settings,
// logs failures, and reloads the files when they change. If a key is given, agents can resume sessions that they began
// with other masters. If a join authority is given, agents that joined with a token are accepted too.
func ForAgents(c *config.TLS, key *peer.Key, joined *join.Authority, log *slog.Logger) (link.Handshake, error) {
	if c == nil {
		return nil, nil
	}
	secure, err := listener.FollowTLS(log, func() (*listener.TLS, error) { return forAgents(c, key, joined) }, Files(c)...)
	if err != nil {
		return nil, err
	}
	return secure.Handshake, nil
}

// Files returns the files that Mutual reads.
func Files(c *config.TLS) []string { return []string{c.CertFile, c.KeyFile, c.CAFile} }

func forAgents(c *config.TLS, key *peer.Key, joined *join.Authority) (*listener.TLS, error) {
	conf, cas, err := Mutual(c)
	if err != nil {
		return nil, err
	}
	if joined != nil {
		cas = append(cas, joined.CAs()...)
	}
	agents := certificate.SignedBy(cas)
	conf.MinVersion = tls.VersionTLS13 // with TLS 1.2, a client could send certificates and then stall before they're verified
	conf.ClientAuth, conf.ClientCAs = tls.RequireAnyClientCert, agents.CAs()
	conf.VerifyPeerCertificate = listener.SmallChain
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		if joined != nil && len(s.PeerCertificates) > 0 {
			if err := joined.CheckRevoked(s.PeerCertificates[0]); err != nil {
				return err
			}
		}
		if s.DidResume && agents.StillValid(s.PeerCertificates) {
			return nil
		}
		_, err := agents.Verify(s.PeerCertificates)
		return err
	}
	if key != nil {
		conf.SetSessionTicketKeys(ticketKeys(key, cas))
	}
	return &listener.TLS{Config: conf}, nil
}

// ForHTTP returns the HTTP listener's TLS settings, or nil without a tls block. The files are reloaded when they change. Asking for
// a client certificate makes browsers prompt the user, so the listener asks only if the configuration uses client certificates.
func ForHTTP(c *config.TLS, auth []*config.Authentication, log *slog.Logger) (*listener.TLS, error) {
	if c == nil {
		return nil, nil
	}
	files := Files(c)
	auth = slices.DeleteFunc(slices.Clone(auth), func(a *config.Authentication) bool { return a.Scheme != "certificate" })
	for _, a := range auth {
		files = append(files, a.CAFile)
	}
	return listener.FollowTLS(log, func() (*listener.TLS, error) { return forHTTP(c, auth) }, files...)
}

func forHTTP(c *config.TLS, certificates []*config.Authentication) (*listener.TLS, error) {
	conf, cas, err := Mutual(c)
	if err != nil {
		return nil, err
	}
	for _, a := range certificates {
		more, err := ReadCAs(a.CAFile)
		if err != nil {
			return nil, a.At("ca_file", err)
		}
		conf.ClientAuth, cas = tls.RequestClientCert, append(cas, more...)
	}
	if c.RequireClientCertificate {
		conf.ClientAuth = tls.RequireAnyClientCert
	}
	clients := certificate.SignedBy(cas)
	conf.ClientCAs, conf.VerifyPeerCertificate = clients.CAs(), listener.SmallChain
	conf.VerifyConnection = func(s tls.ConnectionState) (err error) {
		if len(s.PeerCertificates) > 0 {
			_, err = clients.Verify(s.PeerCertificates)
		}
		return err
	}
	return &listener.TLS{Config: conf, Chains: clients.Verify}, nil
}

// ReadCAs returns the certificates in a PEM file.
func ReadCAs(path string) ([]*x509.Certificate, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	var all []*x509.Certificate
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, cert)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no PEM certificate", path)
	}
	return all, nil
}

// ticketKeys returns the keys for TLS session tickets. The keys change with the set of CAs, so that an agent can't
// resume a session after its CA has been removed.
func ticketKeys(key *peer.Key, cas []*x509.Certificate) (keys [][32]byte) {
	for _, secret := range key.TicketSecrets() {
		mac := hmac.New(sha256.New, secret)
		for _, ca := range cas {
			mac.Write(ca.Raw)
		}
		keys = append(keys, [32]byte(mac.Sum(nil)))
	}
	return keys
}
