package daemon

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/certificate"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
)

// tendLeftovers logs a warning about jobs and secrets whose team no longer exists, but never deletes them. If the team
// was shared and an administrator removed it, tendLeftovers also revokes the jobs' routes.
func (t *teams) tendLeftovers(open map[string]*openTeam, commit store.Commit) {
	for name, state := range t.server.Store.States() {
		if open[name] != nil || !state.HasData() || name == certificate.StoreName {
			continue
		}
		t.log.Warn("a team that no longer exists has jobs or secrets; they are kept, "+
			"but nobody looks after its tasks until the team is added again",
			"team", name, "id", state.Owner, "jobs", len(state.Jobs()), "secrets", len(state.Secrets))
		if change := withoutHosts(state); state.Owner != "" && t.wasRemoved(name) && !change.IsEmpty() {
			_ = commit(name, change) // if this fails, the next leader tries again
		}
	}
}

// wasRemoved reports whether an administrator has removed a shared team. It's not enough that the team is missing from
// this scheduler's list, because the list could be out of date, or the masters could have been restored from a backup.
func (t *teams) wasRemoved(name string) bool {
	shared, err := t.documents.teams.Get()
	return err == nil && slices.Contains(shared.Removed, name)
}

// withoutHosts returns a change that revokes all of a team's routes. If the team is added again, it gets its permitted routes back.
func withoutHosts(state *job.State) (change job.Change) {
	for _, j := range state.Jobs() {
		if j.Claims == nil || len(j.Routes()) == 0 {
			continue
		}
		next := *j
		next.Versions, next.Renderings = nil, nil // nil keeps the stored values
		next.Claims = &job.Claims{Exempt: j.Claims.Exempt, Reason: "the team was removed"}
		for _, r := range j.WantedRoutes() {
			next.Claims.Lost = append(next.Claims.Lost, r.Claim())
		}
		change.Jobs = append(change.Jobs, &next)
	}
	return change
}
