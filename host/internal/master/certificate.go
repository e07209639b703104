package master

import "fmt"

// startAnew says how an agent gets a new ID. The rest of its work_dir must stay, because it has the volumes.
// The new agent can't find the old one's containers, so only the restart keeps them from writing to those volumes.
const startAnew = "get a new ID by deleting agent.db and run in its work_dir, and restarting the machine"

// certificateOf returns the name in the certificate that an agent registered with, or empty.
func (m *Master) certificateOf(agent string) string {
	if i := m.identities.get(agent); i != nil {
		return i.certificate
	}
	return ""
}

// checkCertificate returns an error if an agent's id was registered with another certificate. An agent that registered without a
// certificate may return with its host's. Otherwise, any agent with a certificate could take the place of those on the master's
// machine, which don't need one.
func (m *Master) checkCertificate(id string, r *registration) error {
	known := m.identities.get(id)
	switch {
	case known == nil, known.certificate == r.principal:
		return nil
	case known.certificate != "":
		return fmt.Errorf("agent %s belongs to the certificate of %q, not %q: use a certificate with that name, or %s",
			id, known.certificate, r.principal, startAnew)
	case known.hostname == r.principal:
		return nil
	case known.hostname == "":
		return fmt.Errorf("agent %s registered without a certificate and was lost, so it can't return with one: %s", id, startAnew)
	default:
		return fmt.Errorf("agent %s registered without a certificate, so it can only return with one for %q, not %q: "+
			"use a certificate with that name, or %s", id, known.hostname, r.principal, startAnew)
	}
}
