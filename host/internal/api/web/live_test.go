package web

import (
	"context"
	"net/http/httptest"
	"net/url"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/clock"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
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
		s := &stream{UI: New(Config{Feed: changes}), w: unread{httptest.NewRecorder(), time.NewTimer(time.Hour)}, who: auth.Principal{Name: "a"}}
		began, sent := time.Now(), make(chan error)
		go func() { sent <- s.send(t.Context(), event{}) }()
		synctest.Wait()
		replaceTasks(changes)
		if err := <-sent; err == nil || time.Since(began) > 0 {
			t.Errorf("got %v after %v, want an error at once", err, time.Since(began))
		}
	})
}

// replaceTasks changes more tasks of principal a than its readers may miss.
func replaceTasks(changes *feed.Feed[master.State, master.Change]) {
	for range 2 {
		changes.Publish(changes.State(), []master.Change{master.TaskChange{
			Old: &master.Task{Encoded: make([]byte, feed.MaxOwn)}, Framework: &master.Framework{Principal: "a"},
		}})
	}
}

func emptyState() *master.State {
	return master.New(master.Config{ID: "m"}, registry.NewState(), clock.Time{}).State()
}

// busy is an authorizer that lets everybody see everything, but makes no decision.
type busy struct{ authorizer.Authorizer }

func (busy) Filter(context.Context, authorizer.FilterRequest) (authorizer.FilterAnswer, error) {
	return authorizer.FilterAnswer{Predicate: authorizer.Predicate{Op: authorizer.True}}, nil
}

func (busy) Authorize(ctx context.Context, _ authorizer.Request) (authorizer.Answer, error) {
	select {
	case <-ctx.Done():
	case <-time.After(time.Hour):
	}
	return authorizer.Answer{}, os.ErrDeadlineExceeded
}

// A principal can make its own page wait a long time for the authorizer. The page must not keep old tasks in memory meanwhile.
func TestWaitingPageEndsWhenTasksChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		changes, state := &feed.Feed[master.State, master.Change]{}, emptyState()
		changes.Publish(state, nil)
		u := New(Config{Feed: changes, Control: auth.NewControl(busy{})})
		slots, _ := u.parse([]string{"may?action=log"})
		s := &stream{UI: u, w: httptest.NewRecorder(), who: auth.Principal{Name: "a"}, slots: slots}
		began, updated := time.Now(), make(chan error)
		go func() { updated <- s.update(t.Context(), &census.Census{State: state}) }()
		synctest.Wait()
		replaceTasks(changes)
		if err := <-updated; err == nil || time.Since(began) > 0 {
			t.Errorf("got %v after %v, want an error at once", err, time.Since(began))
		}
		if slots[0].view.shown.frame != nil {
			t.Error("other pages with the same view get the error, too")
		}
		time.Sleep(time.Minute) // the request to the authorizer outlives the page
	})
}

// A question about a button can contain a whole decoded task, so a principal's next question isn't prepared until the first is answered.
func TestOneQuestionAtATime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u, began := New(Config{Control: auth.NewControl(busy{})}), time.Now()
		ask := func(name, button string) time.Duration {
			_, _ = u.may(t.Context(), auth.Principal{Name: name}, emptyState(), url.Values{"action": {button}})
			return time.Since(began)
		}
		go ask("a", "log")
		synctest.Wait()
		if other, own := ask("b", "none"), ask("a", "none"); other != 0 || own != time.Hour {
			t.Errorf("another principal waited for %v, and the same one for %v", other, own)
		}
	})
}
