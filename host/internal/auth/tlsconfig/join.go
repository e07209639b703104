package tlsconfig

import (
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// JoinAuthority returns what issues a master's join tokens and the certificates for them, or nil without join_key_file.
func JoinAuthority(m *config.Master) (*join.Authority, error) {
	if m.JoinKeyFile == "" {
		return nil, nil
	}
	cas, err := ReadCAs(m.TLS.CAFile)
	if err != nil {
		return nil, m.TLS.At("ca_file", err)
	}
	return join.Open(join.Config{
		KeyFile: m.JoinKeyFile, ClusterCAs: cas, Lifetime: m.JoinCertificateLifetime,
		RevokedTokens: m.RevokedJoinTokens, RevokedAgents: m.RevokedAgents,
	})
}

// JoinStore returns the files of an agent that has a join token.
func JoinStore(c *config.TLS) join.Store { return join.Store{File: c.CertFile, CAFile: c.CAFile} }
