package config

import (
	"errors"
	"net/url"
	"strings"
	"time"
)

func (m *Master) identityFields() []field {
	return []field{
		text("identity_issuer", &m.IdentityIssuer).and(m.checkIssuer),
		duration("identity_token_lifetime", &m.IdentityTokenLifetime).between(&m.IdentityTokenLifetime, 5*time.Second, 24*time.Hour),
		duration("identity_key_lifetime", &m.IdentityKeyLifetime).between(&m.IdentityKeyLifetime, 5*time.Second, 365*24*time.Hour),
		textMap("identity_teams", &m.IdentityTeams),
	}
}

func (m *Master) checkIssuer() error {
	u, err := url.Parse(m.IdentityIssuer)
	valid := err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != "" && u.User == nil && !strings.ContainsAny(m.IdentityIssuer, "?# ")
	if !valid && m.IdentityIssuer != "" {
		return errors.New(`must be a URL without a query, such as "https://mezzo.example.com:5050"`)
	}
	return nil
}
