package auth

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func TestRevisionsEmptyTheCache(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		revisions := make(chan string)
		die := make(chan struct{})
		present := "r1"
		c := NewControl(&oracle{
			filter: func() (authorizer.FilterAnswer, error) {
				asked++
				return authorizer.FilterAnswer{Predicate: authorizer.Always(), Revision: present, ValidUntil: time.Now().Add(time.Minute)}, nil
			},
			revisions: func(ctx context.Context, emit func(authorizer.Revision) error) error {
				if err := emit(authorizer.Revision{ID: present}); err != nil {
					return err
				}
				for {
					select {
					case r := <-revisions:
						present = r
						if err := emit(authorizer.Revision{ID: r}); err != nil {
							return err
						}
					case <-die:
						return errors.New("it has died")
					case <-ctx.Done():
						return ctx.Err()
					}
				}
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		look := func(want int, when string) {
			t.Helper()
			for range 3 {
				if _, err := c.View(ctx, Principal{Name: "alice"}, authorizer.ViewRole); err != nil {
					t.Fatal(err)
				}
			}
			if asked != want {
				t.Errorf("%s: asked %d times, want %d", when, asked, want)
			}
		}
		look(3, "while no revision is known")
		go c.Run(ctx, nil)
		synctest.Wait()
		look(4, "once it is")
		revisions <- "r2"
		synctest.Wait()
		look(5, "after a change")
		time.Sleep(2 * time.Minute)
		look(6, "after valid_until")
		die <- struct{}{}
		synctest.Wait()
		look(9, "while the authorizer is down")
		time.Sleep(time.Minute)
		synctest.Wait()
		look(10, "once it is back")
		cancel()
	})
}

func TestCacheKeysDiffer(t *testing.T) {
	t.Parallel()
	keys := map[string]bool{}
	for _, p := range []Principal{{}, {Name: "a"}, {Name: "a", Claims: map[string]string{"k": "v"}}, {Claims: map[string]string{"k": "v"}}, {Name: `a","k`}} {
		for _, a := range []authorizer.Action{authorizer.ViewRole, authorizer.ViewTask} {
			keys[cacheKey(p, a)] = true
		}
	}
	if len(keys) != 10 {
		t.Errorf("%d keys", len(keys))
	}
}
