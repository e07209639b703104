package main

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/policy"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/teamfile"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// teamSpreadTime is how long `mezzo team apply` waits for the authorizer, and then for the job schedulers, to get a change.
const teamSpreadTime = 10 * time.Second

// teamReaders are the authorizer and the job schedulers. The cluster's shared teams document has no effect unless these programs read it.
type teamReaders struct {
	// recovering is true with --recover. The other fields are then empty, because the readers don't accept the recovery token.
	recovering bool
	// authorizer is the leading master's authorizer, or nil if the master doesn't report one.
	authorizer *plugin.Status
	master     *client.Client

	schedulers group.Client
	apis       []string
	// members is empty if no scheduler has answered, and err then says why.
	members []group.Member
	err     error
}

func (c *teamCluster) findReaders(ctx context.Context) *teamReaders {
	if c.api == nil {
		return &teamReaders{recovering: true, err: errors.New("the job scheduler doesn't accept --recover")}
	}
	r := &teamReaders{master: c.api, schedulers: group.Client{Login: c.documents.Masters}}
	var plugins []plugin.Status
	_ = c.api.GetJSON(ctx, nil, "/plugins", &plugins) // only needed for a warning
	if at := slices.IndexFunc(plugins, func(p plugin.Status) bool { return p.Policies != nil }); at >= 0 {
		r.authorizer = &plugins[at]
	}
	if named := os.Getenv("MEZZO_SCHEDULER"); named != "" {
		r.apis = strings.Split(named, ",")
	} else if r.apis, r.err = r.schedulers.Find(ctx); r.err != nil {
		return r
	}
	r.members, r.err = r.schedulers.Members(ctx, r.apis...)
	return r
}

// warn adds a warning if the authorizer or a job scheduler ignores the shared teams. The warning names the setting to change.
func (r *teamReaders) warn(plan *teamfile.Plan) {
	if r.authorizer != nil && !r.authorizer.Policies.SharedTeams {
		plan.Warnf("the authorizer %s doesn't read shared teams, so their rights have no effect; for authorizer-opa, set shared = true in its config "+
			"block on all masters and agents", r.authorizer.Name)
	}
	const settings = `set cluster_key_file in jobs.hcl, and give the masters authentication "shared" with the same key in scheduler_key_file`
	var unaware []string
	for _, m := range r.members {
		if m.Role != group.Unavailable && !m.SharedTeams {
			unaware = append(unaware, m.Address)
		}
	}
	switch {
	case len(unaware) > 0:
		plan.Warnf("the job scheduler at %s doesn't read shared teams; %s", display.List(unaware), settings)
	case leader.IsStatus(r.err, http.StatusForbidden):
		plan.Warnf("the job scheduler doesn't know you as an administrator. Either you aren't among the shared admins yet, or it doesn't read shared "+
			"teams; then %s", settings)
	case r.err != nil && !r.recovering:
		plan.Warnf("%v. For the teams to run jobs, a job scheduler must read them: %s. If it's at another address, set MEZZO_SCHEDULER", r.err, settings)
	}
}

// dataOf returns the names of a team's jobs and secrets.
func (r *teamReaders) dataOf(ctx context.Context, team string) (jobs, secrets []string, err error) {
	if r.err != nil {
		return nil, nil, r.err
	}
	for _, api := range r.apis {
		var listed []struct {
			Name string `json:"name"`
		}
		if err = r.schedulers.Get(ctx, api, "/v1/jobs?team="+url.QueryEscape(team), &listed); err == nil {
			err = r.schedulers.Get(ctx, api, "/v1/secrets?team="+url.QueryEscape(team), &secrets)
		}
		// The scheduler has already accepted the caller as an administrator. So 403 and 409 can only mean that the
		// scheduler doesn't know the team, or that its data belongs to an earlier team of the same name.
		if leader.IsStatus(err, http.StatusForbidden) || leader.IsStatus(err, http.StatusConflict) {
			return nil, nil, nil
		}
		if err == nil {
			for _, job := range listed {
				jobs = append(jobs, job.Name)
			}
			return jobs, secrets, nil
		}
	}
	return nil, nil, err
}

// awaitAuthorizer waits until the leader's authorizer has loaded the changed teams. The authorizer controls access to
// jobs. Until it has the change, a removed member can still use the team's jobs, and a newly added viewer can't see them.
func (r *teamReaders) awaitAuthorizer(ctx context.Context) {
	if r.authorizer == nil || !r.authorizer.Policies.SharedTeams || r.authorizer.Policies.Loaded.IsZero() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, teamSpreadTime)
	defer cancel()
	for {
		_, now, err := policy.ClusterAuthorizer(ctx, r.master)
		if err != nil || !now.Loaded.Equal(r.authorizer.Policies.Loaded) || backoff.Sleep(ctx, 50*time.Millisecond) != nil {
			return
		}
	}
}

// await waits until the running schedulers have the given revision of the teams, because the user's next command may
// depend on it. It returns the schedulers that are still behind.
func (r *teamReaders) await(ctx context.Context, revision string) (late []string) {
	if revision != "" {
		r.awaitAuthorizer(ctx)
	}
	if revision == "" || r.err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, teamSpreadTime)
	defer cancel()
	for {
		members, err := r.schedulers.Members(ctx, r.apis...)
		if err != nil {
			return late
		}
		late = nil
		for _, m := range members {
			if m.SharedTeams && m.Teams != revision {
				late = append(late, m.Address)
			}
		}
		if late == nil || backoff.Sleep(ctx, 50*time.Millisecond) != nil {
			return late
		}
	}
}
