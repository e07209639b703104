package web

import (
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/access"
	"github.com/mezzo-cluster/mezzo/host/api/feed"
	"github.com/mezzo-cluster/mezzo/host/master"
)

// unread is a response that nobody reads.
type unread struct {
	*httptest.ResponseRecorder

	deadline *time.Timer
}

func (u unread) SetWriteDeadline(at time.Time) error {
	u.deadline.Reset(time.Until(at))
	return nil
}

func (u unread) FlushError() error {
	<-u.deadline.C
	return os.ErrDeadlineExceeded
}

// A page that doesn't read can't keep its principal's replaced tasks in memory.
func TestUnreadPageEndsWhenTasksChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		changes, state := &feed.Feed[master.State, master.Change]{}, &master.State{}
		changes.Publish(state, nil)
		s := &stream{UI: New(Config{Feed: changes}), w: unread{httptest.NewRecorder(), time.NewTimer(time.Hour)}, who: access.Principal{Name: "a"}}
		began, sent := time.Now(), make(chan error)
		go func() { sent <- s.send(t.Context(), event{}) }()
		synctest.Wait()
		for range 2 {
			changes.Publish(state, []master.Change{master.TaskChange{
				Old: &master.Task{Encoded: make([]byte, feed.MaxOwn)}, Framework: &master.Framework{Principal: "a"},
			}})
		}
		if err := <-sent; err == nil || time.Since(began) > 0 {
			t.Errorf("got %v after %v, want an error at once", err, time.Since(began))
		}
	})
}
