package scheduler

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
)

func TestClientThatHangsUpLeavesNoWorkBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		team, s := &Team{}, &session{inbox: make(chan func(), inboxSize)}
		team.session.Store(s)
		ctx, hangUp := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			_, err := ask(ctx, team, func(*core.Core) (int, error) { return 0, errors.New("it was carried out") })
			ended <- err
		}()
		hangUp()
		if synctest.Wait(); len(ended) > 0 {
			t.Fatal("the request has made room for another while it still waits")
		}
		(<-s.inbox)()
		close(s.askers[0])
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}
