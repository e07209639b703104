package config

import (
	"fmt"
	"path/filepath"
	"regexp"
	"time"

	"github.com/hashicorp/hcl/v2"
)

// Secret is a setting that must not be shown.
type Secret string

// String hides the secret.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return "(hidden)"
}

var (
	tokenID    = regexp.MustCompile(`^[0-9a-f]{12}$`)
	joinedName = regexp.MustCompile(`^([0-9a-f]{12}|agent-[0-9a-f]{32})$`)
)

func (m *Master) joinFields() []field {
	// Check the format, because an entry with a typo would revoke nothing. Errors omit the entry, which may be a whole token.
	list := func(name string, to *[]string, format *regexp.Regexp, what string) field {
		return texts(name, to).and(func() error {
			for i, entry := range *to {
				if !format.MatchString(entry) {
					return fmt.Errorf("entry %d is not %s", i+1, what)
				}
			}
			return nil
		})
	}
	const id = "the ID of a join token (the 12 characters after \"mezzo1.\")"
	return []field{
		path("join_key_file", &m.JoinKeyFile),
		duration("join_certificate_lifetime", &m.JoinCertificateLifetime).between(&m.JoinCertificateLifetime, 5*time.Second, 365*24*time.Hour),
		list("revoked_join_tokens", &m.RevokedJoinTokens, tokenID, id),
		list("revoked_agents", &m.RevokedAgents, joinedName, "the name in a joined agent's certificate (\"agent-\" and 32 characters), or "+id),
	}
}

func (m *Master) checkJoin(content *hcl.BodyContent) hcl.Diagnostics {
	if m.TLS != nil && len(m.TLS.Hosts) > 0 && !m.TLS.Renew {
		return hcl.Diagnostics{mistake(m.TLS.where.at, "Unused setting", "hosts is only for a certificate that the master renews. Set renew = true, or remove hosts.")}
	}
	if m.TLS.Renews() && m.TLS.CertFile == m.TLS.KeyFile {
		return hcl.Diagnostics{mistake(m.TLS.where.at, "Conflicting settings", "With renew, cert_file and key_file must be two files.")}
	}
	switch at := content.Attributes["join_key_file"]; {
	case at == nil:
		return nil
	case m.TLS == nil || m.AgentListen == "":
		return hcl.Diagnostics{mistake(at.Range, "Agents can't join", "join_key_file needs a tls block and agent_listen.")}
	case m.TLS.RequireClientCertificate:
		return hcl.Diagnostics{mistake(at.Range, "Agents can't join", "An agent that joins has no certificate for the API. Remove require_client_certificate.")}
	}
	return nil
}

// setJoinTLS sets a.TLS to JoinedTLS if the agent is enrolled or has a join token. It rejects conflicting settings.
func (a *Agent) setJoinTLS(content *hcl.BodyContent, sources map[string][]byte) hcl.Diagnostics {
	at, file := content.Attributes["join_token"], content.Attributes["join_token_file"]
	if at == nil {
		at, file = file, nil
	}
	switch {
	case a.TLS != nil && (a.TLS.Renew || len(a.TLS.Hosts) > 0):
		return hcl.Diagnostics{mistake(a.TLS.where.at, "Only for masters", "An agent's tls block can't have renew or hosts. Enrolled agents renew their certificates without one.")}
	case a.Enrolled && (at != nil || a.TLS != nil):
		return hcl.Diagnostics{mistake(content.Attributes["enrolled"].NameRange, "Conflicting settings", "An enrolled agent needs no token and no tls block. Remove them.")}
	case at == nil && !a.Enrolled:
		return nil
	case file != nil || a.TLS != nil:
		return hcl.Diagnostics{mistake(at.NameRange, "Conflicting settings", "Use only one of join_token, join_token_file and a tls block.")}
	}
	a.TLS = JoinedTLS(a.WorkDir)
	a.TLS.where = where{at: content.Attributes["work_dir"].Range, sources: sources} // errors quote this line, so avoid the token's line
	return nil
}

// JoinedTLS returns the tls block for an agent that joins. It points to the key and certificates that the agent stores in workDir.
func JoinedTLS(workDir string) *TLS {
	own := filepath.Join(workDir, "joined.pem")
	return &TLS{CertFile: own, KeyFile: own, CAFile: filepath.Join(workDir, "joined-ca.pem"), joined: true}
}

// Renews reports whether the master renews the certificate files itself, in which case they may be missing or expired. t may be nil.
func (t *TLS) Renews() bool { return t != nil && t.Renew }

// Joined reports whether the agent gets the files by joining, in which case they may not exist yet. t may be nil.
func (t *TLS) Joined() bool { return t != nil && t.joined }
