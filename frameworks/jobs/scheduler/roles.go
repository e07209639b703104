package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	calls "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const (
	// maxRoles limits how many extra roles a team can use, because each role makes the agent list larger.
	maxRoles = 32
	// roleRetry is how long to wait before asking again for a denied role.
	roleRetry = 30 * time.Second
)

// reserveIn returns the role for new reservations. The default role can't have reservations, so a team in that role uses "jobs-<team>".
func (t *Team) reserveIn() string {
	if role := t.FrameworkRole(); role != resource.DefaultRole {
		return role
	}
	return "jobs-" + t.Name
}

// pools returns the pools used by the team's stored jobs and by the given extra specs. It leaves out the zero Pool.
func (t *Team) pools(more []job.Spec) []fleet.Pool {
	var specs []*job.Spec
	for _, j := range t.State().Jobs() {
		specs = append(specs, &j.Current().Spec)
	}
	for _, s := range more {
		s.ReserveIn = t.reserveIn()
		specs = append(specs, &s)
	}
	return fleet.OtherPools(specs)
}

// otherRoles returns the sorted roles that the team needs offers for, excluding the team's own role.
func (t *Team) otherRoles(more []job.Spec) []string {
	roles := map[string]bool{}
	for _, p := range t.pools(more) {
		roles[p.Role] = true
	}
	for _, h := range t.State().Residences("") {
		roles[h.Role] = true
	}
	delete(roles, "")
	delete(roles, t.FrameworkRole())
	return slices.Sorted(maps.Keys(roles))
}

// obstacle says why the master wouldn't let the team use a role, or returns "". If reserve is true, it checks reservations too.
func (t *Team) obstacle(ctx context.Context, role string, reserve bool) (string, error) {
	if err := resource.ValidateRole(role); err != nil {
		return err.Error(), nil //nolint:nilerr // an invalid role is an obstacle to report, not a failed check
	}
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	info := t.FrameworkInfo()
	info.Roles = []string{role}
	allowed, err := t.Masters.Choices(ctx, leader.Intent{Framework: info, Reserve: reserve})
	switch {
	case err != nil:
		return "", fmt.Errorf("%w: ask the master about the role %q: %w", job.ErrUnavailable, role, err)
	case !slices.Contains(allowed.Roles, role):
		return fmt.Sprintf("policies don't give the team the role %q", role), nil
	}
	return allowed.CannotReserve, nil
}

// CheckRoles returns an error if the given normalized jobs need a role or a reservation that the policies deny the
// team. It skips stored jobs whose roles are unchanged, so that those jobs can still be scaled down.
func (t *Team) CheckRoles(ctx context.Context, specs []job.Spec) error {
	cleared, counted, reserves := map[string]bool{t.FrameworkRole(): true}, false, false
	for _, s := range specs {
		if len(s.Roles) == 0 && !s.Task.Resident() {
			continue
		}
		if j := t.State().Job(s.Name); j != nil && !j.Purge && slices.Equal(j.Current().Spec.Roles, s.Roles) {
			continue
		}
		if !counted && len(t.otherRoles(specs)) > maxRoles {
			return fmt.Errorf("%w %q: a team's jobs can name %d roles", job.ErrInvalid, s.Name, maxRoles)
		}
		counted = true
		if s.Task.Resident() && !reserves {
			if why, err := t.obstacle(ctx, t.reserveIn(), true); why != "" || err != nil {
				return cmp.Or(err, fmt.Errorf("%w %q: persistent volumes need reservations: %s", job.ErrInvalid, s.Name, why))
			}
			reserves = true
		}
		for _, role := range s.OnlyRoles() {
			if cleared[role] {
				continue
			}
			if why, err := t.obstacle(ctx, role, false); why != "" || err != nil {
				return cmp.Or(err, fmt.Errorf("%w %q: %s", job.ErrInvalid, s.Name, why))
			}
			cleared[role] = true
		}
	}
	return nil
}

// watchRoles updates the framework with the extra roles that jobs need, as far as policies allow. The roles are added
// only after subscribing, because one denied role would make the subscription fail, and that would stop all jobs.
func (s *session) watchRoles(ctx context.Context) error {
	var asked []string
	for retry := (time.Time{}); ; {
		wanted := s.team.otherRoles(nil)
		if s.team.State().Framework != "" && (!slices.Equal(wanted, asked) || len(wanted) > 0 && time.Now().After(retry)) {
			if allowed, err := s.team.allowedAmong(ctx, wanted); err == nil {
				asked, retry = wanted, time.Now().Add(roleRetry)
				s.post(func() { s.setRoles(allowed) })
			}
		}
		if err := backoff.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

func (t *Team) allowedAmong(ctx context.Context, roles []string) (allowed []string, _ error) {
	for _, role := range roles {
		why, err := t.obstacle(ctx, role, false)
		if err != nil {
			return nil, err
		}
		if why == "" {
			allowed = append(allowed, role)
		}
	}
	return allowed, nil
}

// setRoles updates the roles that the framework has besides the team's own role.
func (s *session) setRoles(roles []string) {
	if slices.Equal(roles, s.roles) {
		return
	}
	update := &calls.Call_UpdateFramework{FrameworkInfo: s.team.FrameworkInfo()}
	update.FrameworkInfo.Roles, s.roles = append(update.FrameworkInfo.Roles, roles...), roles
	s.labels = frameworkLabels{user: s.labels.user} // this update clears the labels on the master, so make sendLabels resend them
	if s.suppressed {
		update.SuppressedRoles = update.FrameworkInfo.Roles
	}
	s.framework.Send(&calls.Call{Type: calls.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: update})
}

// rejected handles a call that the master rejected. The master rejects a role update if the team's user has changed since
// the framework first subscribed. In that case the session ends, and the next session subscribes with the new roles.
func (s *session) rejected(call *calls.Call, err error) {
	if s.reportRejected(call, err) {
		return
	}
	s.team.Log.Error("call rejected", "error", err)
	if u := call.GetUpdateFramework(); u != nil && leader.IsStatus(err, http.StatusBadRequest) && strings.Contains(err.Error(), "FrameworkInfo.user") {
		s.team.nextRoles.Store(new(u.GetFrameworkInfo().GetRoles()[1:]))
		s.end(errChosen)
	} else if u != nil {
		s.post(func() { s.roles = nil })
	}
}
