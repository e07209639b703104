package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
	"github.com/mezzo-cluster/mezzo/internal/version"
)

// Cluster is the input of the security checks.
type Cluster struct {
	// Master is the leading master.
	Master     Daemon
	Agents     []Daemon
	Schedulers []group.Member
	// Teams is the cluster's shared teams document. Limited lists the roles whose quota has a limit.
	Teams   team.Document
	Limited []string
	Tokens  []bootstrap.TokenStatus
	// Policies has no files unless the masters use shared policies.
	Policies policystore.State
	// RefusedTasks describes the running tasks that the policies wouldn't allow now. TasksErr is set if the tasks
	// couldn't be checked.
	RefusedTasks []string
	TasksErr     error
}

// Daemon is what a master or an agent says about itself.
type Daemon struct {
	Name    string
	Version string
	// Flags holds the daemon's settings, as reported by /flags.
	Flags   map[string]string
	Plugins []plugin.Status
	// Source is only known for agents.
	Source Source
	// Err is set if the daemon couldn't be queried.
	Err error
}

// plugin returns the daemon's first plugin with this kind and name, or nil. An empty name matches any plugin of the kind.
func (d Daemon) plugin(kind, name string) *plugin.Status {
	for i, p := range d.Plugins {
		if p.Kind == kind && (name == "" || p.Name == name) {
			return &d.Plugins[i]
		}
	}
	return nil
}

// Security checks whether a cluster isolates its teams from each other. An error means that the cluster lacks a protection
// that new clusters get by default. A warning points out a choice that an administrator has made, or still has to make.
func Security(c Cluster) []Finding {
	return slices.Concat(
		named("versions", checkVersions(c)),
		named("logins", checkLogins(c)),
		named("policies", checkPolicies(c)),
		named("agents", checkAgents(c.Agents)),
		named("teams", checkTeams(c)),
		named("tasks", checkTasks(c)),
		named("secrets", checkSecrets(c)),
	)
}

func checkVersions(c Cluster) (found []Finding) {
	isOld := func(v string) bool { return version.CheckPeer("", v) != nil }
	old := namesOf(append([]Daemon{c.Master}, c.Agents...), func(d Daemon) bool { return isOld(d.Version) })
	for _, s := range c.Schedulers {
		if isOld(s.Version) {
			old = append(old, s.API)
		}
	}
	if len(old) > 0 {
		found = append(found, failure("", "on %s: the release is too old; docs/upgrade.md says how to upgrade", list(old)))
	}
	return orOK(found, "no daemon is too old")
}

func checkLogins(c Cluster) (found []Finding) {
	daemons := append([]Daemon{c.Master}, c.Agents...)
	for _, need := range []struct {
		lacks   func(Daemon) bool
		problem string
	}{
		{func(d Daemon) bool { return d.Flags["tls_cert_file"] == "" }, "traffic isn't encrypted; add a block tls"},
		{func(d Daemon) bool { return d.Flags["authentication"] == "[]" }, "nobody has to sign in; add a block authentication"},
		{func(d Daemon) bool { return d.Flags["insecure"] == "true" }, "clients can do without TLS or a login; remove insecure = true"},
	} {
		if names := namesOf(daemons, need.lacks); len(names) > 0 {
			found = append(found, failure("", "on %s: %s (see docs/authentication.md)", list(names), need.problem))
		}
	}
	return orOK(found, "the master and the agents use TLS, and ask for a login")
}

func checkPolicies(c Cluster) []Finding {
	without := namesOf(append([]Daemon{c.Master}, c.Agents...), func(d Daemon) bool { return d.plugin("authorizer", "") == nil })
	if len(without) > 0 {
		const problem = `on %s: whoever signs in may do everything; add plugin "authorizer" "opa" (see docs/policies.md)`
		return []Finding{failure("", problem, list(without))}
	}
	if uses := c.Master.plugin("authorizer", "").Policies; uses == nil || !uses.Shared || c.Policies.Files == nil {
		return []Finding{warning("", "the policies are each machine's own, so check them yourself; see docs/manual-shared.md")}
	}
	return checkShipped(c.Policies)
}

// longToken is how long a token may stay valid without a warning. A token from `mezzo cluster token` lasts a day.
const longToken = 7 * 24 * time.Hour

func checkSecrets(c Cluster) (found []Finding) {
	for _, s := range c.Schedulers {
		if s.Unencrypted {
			const problem = "the job scheduler %s stores secrets in plain text; set encryption_key_file in its jobs.hcl (see docs/job-scheduler.md)"
			found = append(found, failure("", problem, s.API))
		}
	}
	for _, t := range c.Tokens {
		if t.State == bootstrap.Valid && (t.Uses == join.Unlimited || time.Until(t.Expires) > longToken) {
			const problem = "until %s, whoever has the token %s can add a machine, and read the secrets of its tasks; revoke it once you don't need it"
			found = append(found, warning("mezzo cluster token revoke "+shell.Word(t.ID), problem, t.Expires.Format(time.DateOnly), t.ID))
		}
	}
	return orOK(found, "stored secrets are encrypted, and no token for machines is valid for long")
}

// namesOf returns the names of the daemons that match a condition. It skips daemons that didn't answer.
func namesOf(daemons []Daemon, holds func(Daemon) bool) (names []string) {
	for _, d := range daemons {
		if d.Err == nil && holds(d) {
			names = append(names, d.Name)
		}
	}
	return names
}

func list(names []string) string {
	const most = 10
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
