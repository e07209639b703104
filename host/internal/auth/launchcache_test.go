package auth

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestLaunchesAreDecidedFromTheCache(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		asked, role, valid, revisions := 0, "web", time.Minute, make(chan string) // role is the only allowed role, and also the revision's ID
		fields := []string{"role"}
		c := NewControl(&oracle{
			authorize: func(r authorizer.Request) (authorizer.Answer, error) {
				asked++
				decisions := []authorizer.Decision{{Allowed: r.Objects[0].Fields["role"] == role}}
				return authorizer.Answer{Decisions: decisions, Revision: role, ValidUntil: time.Now().Add(valid), DependsOn: fields}, nil
			},
			revisions: func(ctx context.Context, emit func(authorizer.Revision) error) error {
				for {
					select {
					case id := <-revisions:
						_ = emit(authorizer.Revision{ID: id})
					case <-ctx.Done():
						return ctx.Err()
					}
				}
			},
		})
		go c.Run(t.Context(), nil)
		launch := func(when, who, as string, questions int) {
			t.Helper()
			synctest.Wait()
			asked = 0
			for _, id := range []string{"1", "2", "3"} {
				task := &Task{ID: id, Role: as, Framework: &Framework{Labels: func() *mesos.Labels { return nil }}, Info: func() *mesos.TaskInfo { return &mesos.TaskInfo{} }}
				if revision, err := c.Check(t.Context(), Principal{Name: who}, authorizer.RunTask, task); (err == nil) != (as == role) || revision != role {
					t.Errorf("%s: got revision %q and %v", when, revision, err)
				}
			}
			if asked != questions {
				t.Errorf("%s: the authorizer got %d questions, want %d", when, asked, questions)
			}
		}
		launch("without a revision", "a", "web", 3)
		revisions <- role
		launch("allowed", "a", "web", 1)
		launch("denied", "a", "db", 1)
		launch("another principal", "b", "web", 1)
		time.Sleep(valid)
		launch("expired", "a", "web", 1)
		role = "db"
		revisions <- role
		launch("revoked", "a", "web", 1)
		c.Disconnected()
		launch("down", "a", "db", 3)
		fields = nil
		revisions <- role
		launch("without the authorizer's permission", "a", "db", 3)
		fields = []string{"id", "role"}
		launch("with a policy that reads the ID", "a", "db", 3)
		launch("with the same IDs", "a", "db", 0)
		fields, valid = []string{"role"}, 0
		launch("with a policy that reads the time", "b", "db", 3)
	})
}
