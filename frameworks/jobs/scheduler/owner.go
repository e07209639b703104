package scheduler

import (
	"context"
	"fmt"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
)

// CheckOwner returns an error if the stored jobs and secrets belong to an earlier team that had the same name.
func (t *Team) CheckOwner() error {
	if t.ID == "" {
		return nil
	}
	if s := t.State(); s.Owner != "" && s.Owner != t.ID && s.HasData() {
		return fmt.Errorf("%w: the scheduler still has jobs or secrets of an earlier team named %s. To hand them to this team, an administrator can "+
			"add id = %q to its block, and run `mezzo team apply` again", job.ErrConflict, t.Name, s.Owner)
	}
	return nil
}

// takeOwnership marks the stored state as belonging to this team. If the state has another team's data, it blocks until ctx ends.
func (t *Team) takeOwnership(ctx context.Context, commit store.Commit) error {
	if err := t.CheckOwner(); err != nil {
		t.report(err.Error())
		<-ctx.Done()
		return err
	}
	s := t.State()
	if t.ID == "" || t.ID == s.Owner {
		return nil
	}
	change := job.Change{Owner: &t.ID}
	if s.Owner != "" { // clear the notes: they hold the earlier team's DNS key and app groups
		change.Notes = map[string]string{}
		for name := range s.Notes {
			change.Notes[name] = ""
		}
	} else if s.HasData() {
		t.Log.Info("the shared team takes over the jobs and secrets of its team block", "jobs", len(s.Jobs()), "secrets", len(s.Secrets))
	}
	return commit(t.Name, change)
}
