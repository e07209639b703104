package auth

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// An authorizer that doesn't know jobs isn't asked about them. Its ruling doesn't govern them, so membership decides.
func TestAuthorizerThatDoesNotKnowJobs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := NewControl(&oracle{
			authorize: func(r authorizer.Request) (authorizer.Answer, error) {
				if r.Action != authorizer.IssueIdentity {
					t.Errorf("the authorizer was asked about %s", r.Action)
				}
				return authorizer.Answer{Decisions: []authorizer.Decision{{Reason: "no"}}, Revision: "r1"}, nil
			},
			revisions: func(ctx context.Context, emit func(authorizer.Revision) error) error {
				err := emit(authorizer.Revision{ID: "r1"})
				<-ctx.Done()
				return err
			},
		})
		go c.Run(t.Context(), nil)
		synctest.Wait()
		for action, allowed := range map[authorizer.Action]bool{authorizer.RunJob: true, authorizer.IssueIdentity: false} {
			info, _ := authorizer.ActionByName(string(action))
			r, err := c.Rule(t.Context(), Principal{Name: "alice"}, action, []Object{Described(info.Object, nil)})
			if err != nil || r.Jobs != authorizer.JobsUnknown || r.Decisions[0].Allowed != allowed {
				t.Errorf("%s: got %+v and %v, want allowed = %v, from policies that don't govern jobs", action, r, err, allowed)
			}
		}
	})
}
