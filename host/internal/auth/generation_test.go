package auth

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// A change to the shared teams can change decisions without changing the revision's ID. That can even happen while an
// answer is in flight.
func TestRepeatedRevisionEmptiesTheCache(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		teamsChanged, asked, meanwhile := make(chan struct{}), 0, func() {}
		change := func() {
			teamsChanged <- struct{}{}
			synctest.Wait()
		}
		c := NewControl(&oracle{
			filter: func() (authorizer.FilterAnswer, error) {
				asked++
				meanwhile()
				return authorizer.FilterAnswer{Predicate: authorizer.Always(), Revision: "r1", ValidUntil: time.Now().Add(time.Minute)}, nil
			},
			revisions: func(ctx context.Context, emit func(authorizer.Revision) error) error {
				for {
					select {
					case <-teamsChanged:
						_ = emit(authorizer.Revision{ID: "r1"})
					case <-ctx.Done():
						return ctx.Err()
					}
				}
			},
		})
		go c.Run(t.Context(), nil)
		look := func(want int, when string) {
			t.Helper()
			if _, err := c.View(t.Context(), Principal{Name: "alice"}, authorizer.ViewRole); err != nil || asked != want {
				t.Errorf("%s: asked %d times, want %d: %v", when, asked, want, err)
			}
		}
		change()
		look(1, "at first")
		look(1, "without a change")
		change()
		meanwhile = change
		look(2, "after a change")
		meanwhile = func() {}
		look(3, "after a change during the question")
		look(3, "in the end")
	})
}
