package tlsconfig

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
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// Daemon has a daemon's settings for TLS and authentication, and what its certificate is used for.
type Daemon struct {
	TLS  *config.TLS
	Auth []*config.Authentication
	use  certificate.Use
}

// OfMaster returns a master's settings.
func OfMaster(m *config.Master) Daemon {
	use := certificate.Use{Hosts: []string{host(m.ClientAddress())}}
	if m.AgentListen != "" {
		use.Hosts, use.Mutual = append(use.Hosts, host(m.AgentAddress(m.AgentListen))), true
	}
	return Daemon{m.TLS, m.Authentication, use}
}

// OfAgent returns an agent's settings. It assumes that masters on this machine use a Unix socket for agents, which needs no certificates.
func OfAgent(a *config.Agent) Daemon {
	return Daemon{TLS: a.TLS, Auth: a.Authentication, use: certificate.Use{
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

// Load returns an error only if the files can't be read. With other problems, such as an expired certificate, an agent must be able to
// restart and supervise its tasks.
func (s Daemon) Load() error {
	if s.TLS.Joined() || s.TLS.Renews() { // the daemon gets and renews the files itself
		return nil
	}
	_, _, err := Mutual(s.TLS)
	return err
}

// Watch logs the problems that Check finds. Until ctx ends, it also warns every day if a certificate is about to expire.
func (s Daemon) Watch(ctx context.Context, log *slog.Logger) {
	warnings, errs := s.Check()
	for _, problem := range append(warnings, errs...) {
		log.Warn("certificate problem", "problem", withoutExcerpt(problem))
	}
	if s.TLS != nil && !s.TLS.Joined() && !s.TLS.Renew {
		go s.warnOfExpiry(ctx, log)
	}
}

// warnOfExpiry logs the problems once a day. Open connections outlast their certificates, so an operator might otherwise
// notice nothing until a master restarts and no agent can come back.
func (s Daemon) warnOfExpiry(ctx context.Context, log *slog.Logger) {
	for daily := time.Tick(24 * time.Hour); ; {
		select {
		case <-ctx.Done():
			return
		case now := <-daily:
			for _, p := range certificate.Expiry(s.files())(now) {
				log.Warn("certificate problem", "problem", withoutExcerpt(s.TLS.At(p.File, p.Err)), "help", "renew it")
			}
		}
	}
}

// withoutExcerpt returns an error's text without the lines that it quotes from the configuration.
func withoutExcerpt(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}

func (s Daemon) files() certificate.Files {
	return certificate.Files{Cert: s.TLS.CertFile, Key: s.TLS.KeyFile, CA: s.TLS.CAFile}
}

// Check returns all problems with the files. Warnings are about certificates that expire soon, and shared CAs.
func (s Daemon) Check() (warnings, errs []error) {
	if s.TLS == nil || s.TLS.Joined() {
		return nil, nil
	}
	warnings = s.sharedCAs()
	if s.TLS.Renew { // the master repairs the files itself
		if err := certificate.Machine(slices.Concat(s.use.Hosts, s.TLS.Hosts)).Check(); err != nil {
			errs = append(errs, s.TLS.At("renew", err))
		}
		return warnings, errs
	}
	for _, p := range certificate.Check(s.files(), s.use, time.Now()) {
		if shown := s.TLS.At(p.File, p.Err); p.Soon {
			warnings = append(warnings, shown)
		} else {
			errs = append(errs, shown)
		}
	}
	return warnings, errs
}

// sharedCAs returns a warning for each authentication block that can mistake agents for clients, or the other way around.
func (s Daemon) sharedCAs() (warnings []error) {
	ours, _ := ReadCAs(s.TLS.CAFile) // other checks report unreadable files
	for _, a := range s.Auth {
		theirs, _ := ReadCAs(a.CAFile)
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
