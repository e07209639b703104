package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// After a failover, signing and checking certificates would be a quarter of the work. So an agent resumes its last TLS session with
// the next leader. The masters derive the key for the session's ticket from the masters' key, so only they can resume it.

// lastSession is a tls.ClientSessionCache that has one session for all masters.
type lastSession struct {
	atomic.Pointer[tls.ClientSessionState]
}

// Get implements tls.ClientSessionCache.
func (l *lastSession) Get(string) (*tls.ClientSessionState, bool) {
	session := l.Load()
	return session, session != nil
}

// Put implements tls.ClientSessionCache. It keeps the session when a handshake fails: a master that loses an election closes
// the connections that have waited for it.
func (l *lastSession) Put(_ string, session *tls.ClientSessionState) {
	if session != nil {
		l.Store(session)
	}
}

// forMaster returns the settings for a connection to one host. Package tls resumes a session only with the host that began it,
// unless we check certificates ourselves.
func forMaster(conf *tls.Config, host string) *tls.Config {
	conf = conf.Clone()
	conf.ServerName, conf.InsecureSkipVerify = host, true
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		if s.DidResume {
			return nil
		}
		options := x509.VerifyOptions{DNSName: host, Roots: conf.RootCAs, Intermediates: x509.NewCertPool()}
		for _, cert := range s.PeerCertificates[1:] {
			options.Intermediates.AddCert(cert)
		}
		if _, err := s.PeerCertificates[0].Verify(options); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
		}
		return nil
	}
	return conf
}

// KeepSession gets a new ticket from the leader every day or two, because tickets expire after a week. It returns when ctx ends.
func (f *Finder) KeepSession(ctx context.Context) {
	const day = 24 * time.Hour
	for f.tls != nil && backoff.Sleep(ctx, day+rand.N(day)) == nil {
		f.renewSession(ctx)
	}
}

func (f *Finder) renewSession(ctx context.Context) {
	f.mu.Lock()
	leader, several := f.leader, len(f.listeners) > 1
	f.mu.Unlock()
	if !several {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	if conn, err := f.Connect(ctx, leader); err == nil { // without a ticket, the next handshake only takes longer
		_ = conn.Close()
	}
}
