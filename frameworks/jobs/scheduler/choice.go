package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// defaultUser is the user for a task when its job, its team, its image and the policies don't name a user.
const defaultUser = "nobody"

// errChosen ends a session because the team's role or user has changed since its framework was created.
var errChosen = errors.New("the team has another role or user")

// FrameworkRole returns the role of the team's tasks.
func (t *Team) FrameworkRole() string {
	if t.Role != "" {
		return t.Role
	}
	return cmp.Or(t.choice().Role, resource.DefaultRole)
}

// DefaultUser returns the user for a task that has neither a user nor an image.
func (t *Team) DefaultUser() string { return cmp.Or(t.User, t.LocalUser, t.choice().User, defaultUser) }

func (t *Team) choice() job.Choice {
	if t.Principal == "" {
		return job.Choice{}
	}
	return t.State().Choice
}

// choose asks the master which role and user the team may have, unless the configuration sets both. It retries until it
// gets an answer. If the policies require a different role or user, choose stores the new choice and returns errChosen.
func (s *session) choose(ctx context.Context) error {
	t := s.team
	if t.Principal == "" || t.Role != "" && t.User+t.LocalUser != "" {
		return nil
	}
	for pause := (backoff.Backoff{First: 200 * time.Millisecond, Last: 2 * time.Second}); ; {
		next, err := t.askChoice(ctx)
		if err == nil && next == t.choice() {
			return nil
		} else if err == nil {
			t.Log.Info("role and user chosen from policies", "role", cmp.Or(next.Role, t.FrameworkRole()), "user", cmp.Or(next.User, t.DefaultUser()))
			return cmp.Or(s.commit(t.Name, job.Change{Choice: &next}), errChosen)
		}
		if ctx.Err() == nil {
			t.report(err.Error())
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}

func (t *Team) askChoice(ctx context.Context) (job.Choice, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	next := t.choice()
	allowed, err := t.Masters.Choices(ctx, leader.Intent{Framework: t.FrameworkInfo()})
	if refusal, refused := errors.AsType[*leader.StatusError](err); refused && refusal.Status < http.StatusInternalServerError &&
		refusal.Status != http.StatusUnauthorized && refusal.Status != http.StatusTooManyRequests {
		return next, nil // the master rejected the query, but subscribing with the current choice may still work
	} else if err != nil {
		return next, fmt.Errorf("not connected to a master: %w", err)
	}
	switch {
	case len(allowed.Roles) == 0 || slices.Contains(allowed.Roles, t.FrameworkRole()):
	case t.Role != "":
		return next, nil // keep the configured role; the master will refuse the subscription and say why
	case len(allowed.Roles) > 1:
		return next, fmt.Errorf("the principal %s has the roles %.500q; set role in the block of team %q", t.Principal, allowed.Roles, t.Name)
	default:
		next.Role = allowed.Roles[0]
	}
	if t.User+t.LocalUser == "" && len(allowed.Users) == 1 && allowed.Users[0] != t.DefaultUser() {
		next.User = allowed.Users[0]
	}
	return next, nil
}
