package daemon

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// secured has a daemon's settings for TLS and authentication, and what its certificate is used for.
type secured struct {
	tls  *config.TLS
	auth []*config.Authentication
	use  certificate.Use
	// connections limits the HTTP connections. 0 means the default.
	connections int
}

func securedMaster(m *config.Master) secured {
	use := certificate.Use{Hosts: []string{host(m.ClientAddress())}}
	if m.AgentListen != "" {
		use.Hosts, use.Mutual = append(use.Hosts, host(m.AgentAddress(m.AgentListen))), true
	}
	return secured{m.TLS, m.Authentication, use, masterHTTPConnections(m)}
}

// securedAgent assumes that masters on this machine use a Unix socket for agents, which needs no certificates.
func securedAgent(a *config.Agent) secured {
	return secured{tls: a.TLS, auth: a.Authentication, use: certificate.Use{
		Hosts: []string{host(cmp.Or(a.Advertise, a.Listen))},
		Mutual: slices.ContainsFunc(a.Masters, func(master string) bool {
			ip := net.ParseIP(host(master))
			return host(master) != "localhost" && !ip.IsLoopback()
		}),
	}}
}

func host(address string) string {
	h, _, _ := net.SplitHostPort(address) // config has checked it
	return h
}

// start checks the files before a daemon starts. It returns an error only if they can't be read. Other problems, such
// as an expired certificate, are logged: an agent must be able to restart and supervise its tasks. Until ctx ends, it also
// warns every day if a certificate is about to expire.
func (s secured) start(ctx context.Context, log *slog.Logger) error {
	if s.tls.Joined() { // the agent gets and renews the files itself
		s.tls = nil
	}
	_, _, tlsErr := tlsconfig.Mutual(s.tls)
	_, authErr := authentication(s.auth, nil, slog.New(slog.DiscardHandler)) // newer warnings are logged when the file is used
	if err := errors.Join(tlsErr, authErr); err != nil {
		return err
	}
	warnings, errs := s.checkCertificate()
	for _, problem := range append(warnings, errs...) {
		log.Warn("certificate problem", "problem", withoutExcerpt(problem))
	}
	if s.tls != nil {
		go s.warnOfExpiry(ctx, certificate.Expiry(s.files()), log)
	}
	return nil
}

// warnOfExpiry logs the problems once a day. Open connections outlast their certificates, so an operator might otherwise
// notice nothing until a master restarts and no agent can come back.
func (s secured) warnOfExpiry(ctx context.Context, problems func(time.Time) []certificate.Problem, log *slog.Logger) {
	for daily := time.Tick(24 * time.Hour); ; {
		select {
		case <-ctx.Done():
			return
		case now := <-daily:
			for _, p := range problems(now) {
				log.Warn("certificate problem", "problem", withoutExcerpt(s.tls.At(p.File, p.Err)), "help", "renew it, and restart the daemon")
			}
		}
	}
}

// withoutExcerpt returns an error's text without the lines that it quotes from the configuration.
func withoutExcerpt(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}

func (s secured) files() certificate.Files {
	return certificate.Files{Cert: s.tls.CertFile, Key: s.tls.KeyFile, CA: s.tls.CAFile}
}

// check returns all problems with the files. Warnings are about certificates that expire soon, and shared CAs.
func (s secured) check() (warnings, errs []error) {
	warnings, errs = s.checkCertificate()
	if _, err := authentication(s.auth, nil, slog.New(slog.DiscardHandler)); err != nil {
		errs = append(errs, err)
	}
	return warnings, errs
}

func (s secured) checkCertificate() (warnings, errs []error) {
	if s.tls == nil || s.tls.Joined() {
		return nil, nil
	}
	warnings = s.sharedCAs()
	for _, p := range certificate.Check(s.files(), s.use, time.Now()) {
		if shown := s.tls.At(p.File, p.Err); p.Soon {
			warnings = append(warnings, shown)
		} else {
			errs = append(errs, shown)
		}
	}
	return warnings, errs
}

// sharedCAs returns a warning for each authentication block that can mistake agents for clients, or the other way around.
func (s secured) sharedCAs() (warnings []error) {
	ours, _ := tlsconfig.ReadCAs(s.tls.CAFile) // other checks report unreadable files
	for _, a := range s.auth {
		theirs, _ := tlsconfig.ReadCAs(a.CAFile)
		if overlap := overlapOf(ours, theirs); a.Scheme == "certificate" && overlap != "" {
			warnings = append(warnings, a.At("ca_file", errors.New(overlap+"; use another CA for clients")))
		}
	}
	return warnings
}

// overlapOf says how the cluster's CAs and those of clients accept each other's certificates, or returns "".
func overlapOf(cluster, clients []*x509.Certificate) string {
	for _, ours := range cluster {
		for _, theirs := range clients {
			switch {
			case theirs.Equal(ours):
				return "this is the cluster's own CA, so every agent can sign in, and every client can join as an agent"
			case theirs.CheckSignatureFrom(ours) == nil:
				return "the cluster's CA has signed this one, so every client can join as an agent"
			case ours.CheckSignatureFrom(theirs) == nil:
				return "this CA has signed the cluster's, so every agent can sign in"
			}
		}
	}
	return ""
}
