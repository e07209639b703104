package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// policyRevision returns the revision of the policies in use, or "" if authorization is off.
func policyRevision(c *auth.Control) string {
	if !c.Enabled() {
		return ""
	}
	return cmp.Or(c.Revision().ID, replica.Unknown)
}

// revisions returns the revisions that this master uses, or nil while it's starting. key is the secret that all masters share.
func (m *masterDaemon) revisions(key []byte) *replica.Revisions {
	authenticator := m.authenticator.Load()
	if authenticator == nil {
		return nil
	}
	r := &replica.Revisions{Policies: policyRevision(m.control), Teams: m.documents.Get(replica.Teams).Revision()}
	r.Settings, r.Backup = m.Follower.Report(), m.backup.Load()
	r.Logins, r.Secrets = auth.LoginRevisions(*authenticator, key)
	return r
}

func (m *masterDaemon) agentRevisions(a *master.Agent) *replica.Revisions {
	r := m.link.Revisions(string(a.Conn))
	if r == nil {
		return nil
	}
	revisions := &replica.Revisions{Policies: r.GetPolicies(), Teams: r.GetTeams(), Logins: r.GetLogins()}
	if json.Unmarshal(r.GetSettings(), &revisions.Settings) != nil {
		revisions.Settings = nil // most often, the agent doesn't follow the cluster's file
	}
	return revisions
}

// revisionPoll is how often an agent checks its revisions. It has to poll, because nothing signals a change of a credentials file.
const revisionPoll = time.Second

// reportRevisions reports the agent's revisions of policies, teams, logins and settings to the master, until ctx ends.
func (a *agentDaemon) reportRevisions(ctx context.Context, s *link.Subscriber) {
	for ; ctx.Err() == nil; _ = backoff.Sleep(ctx, revisionPoll) {
		r := &linkv1.Revisions{Policies: policyRevision(a.control)}
		if a.control.Revision().SharedTeams {
			r.Teams = a.documents.Get(replica.Teams).Revision()
		}
		r.Logins, _ = auth.LoginRevisions(a.authenticator, nil)
		if report := a.Follower.Report(); report != nil {
			r.Settings, _ = json.Marshal(report) // can't fail
		}
		s.Report(r)
	}
}
