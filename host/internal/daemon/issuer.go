package daemon

import (
	"context"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/identity"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
)

func (m *masterDaemon) newIssuer() *identity.Issuer {
	scheme := "http://"
	if m.conf.TLS != nil {
		scheme = "https://"
	}
	return identity.New(identity.Config{
		Settings: identity.Settings{
			Issuer: m.conf.IdentityIssuer, URL: scheme + m.advertised, TokenLifetime: m.conf.IdentityTokenLifetime,
			KeyLifetime: m.conf.IdentityKeyLifetime, Teams: m.conf.IdentityTeams, NoLogins: m.conf.Authentication == nil,
		},
		Leadership: m, Documents: m.documents, Control: m.control, Audit: m.audit, Gate: m.gate, Log: m.Log,
	})
}

// Token implements link.TokenHandler.
func (h linkHandler) Token(ctx context.Context, agent string, r link.TokenRequest) (link.Token, error) {
	return h.epoch.daemon.issuer.Token(ctx, h.epoch.loop.State(), agent, r)
}
