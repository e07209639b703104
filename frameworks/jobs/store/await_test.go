package store

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// A waiting client must not learn when other teams are active.
func TestAwaitChangeIgnoresOtherTeams(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, err := Open(Options{Dir: t.TempDir(), API: "api", Log: slog.New(slog.DiscardHandler)})
		must(t, err)
		defer s.Close()
		ctx, stop := context.WithCancel(t.Context())
		s.Lead(ctx, func(ctx context.Context, commit Commit) {
			defer stop()
			note := job.Change{Notes: map[string]string{"note": "x"}}
			if err := commit("web", note); err != nil {
				t.Error(err)
			}
			known, _ := s.State("web")
			woken := make(chan struct{}, 1)
			go func() {
				s.AwaitChange(ctx, "web", known)
				woken <- struct{}{}
			}()
			for want, team := range []string{"ops", "web"} {
				synctest.Wait()
				err := commit(team, note)
				synctest.Wait()
				if err != nil || len(woken) != want {
					t.Errorf("after a change of %s: woken %d times, want %d (error: %v)", team, len(woken), want, err)
				}
			}
		})
	})
}
