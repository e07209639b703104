package tlsconfig

import (
	"crypto/x509"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// JoinAuthority returns the issuer of a master's join tokens and certificates, or nil without join_key_file.
func JoinAuthority(m *config.Master) (*join.Authority, error) {
	if m.JoinKeyFile == "" {
		return nil, nil
	}
	c := join.Config{KeyFile: m.JoinKeyFile, Lifetime: m.JoinCertificateLifetime, RevokedTokens: m.RevokedJoinTokens, RevokedAgents: m.RevokedAgents}
	if m.TLS.Renew {
		c.ReadCAs = func() []*x509.Certificate {
			cas, _ := ReadCAs(m.TLS.CAFile) // on error, the response has no CAs, and agents reject it
			return cas
		}
		return join.Open(c)
	}
	var err error
	if c.ClusterCAs, err = ReadCAs(m.TLS.CAFile); err != nil {
		return nil, m.TLS.At("ca_file", err)
	}
	return join.Open(c)
}

// JoinStore returns the Store for an agent that gets its certificate by joining.
func JoinStore(c *config.TLS) join.Store { return join.Store{File: c.CertFile, CAFile: c.CAFile} }
