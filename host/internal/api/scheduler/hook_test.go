package scheduler

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/hook"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// A principal can't crowd others out of the hooks, however many frameworks and calls it has.
func TestPrincipalsTakeTurnsAtHooks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const calls = 3 * tasksAtOnce
		asked, answer := make(chan string, calls+1), make(chan struct{})
		e := New(Config{Decorate: func(_ context.Context, r hook.DecorateTaskRequest, _ *mesos.TaskInfo, _ *mesos.ExecutorInfo) error {
			asked <- r.Principal
			<-answer
			return nil
		}})
		var all sync.WaitGroup
		accept := func(c caller) {
			launch := &mesos.Offer_Operation{Launch: &mesos.Offer_Operation_Launch{TaskInfos: []*mesos.TaskInfo{{}}}}
			call := &scheduler.Call{Accept: &scheduler.Call_Accept{Operations: []*mesos.Offer_Operation{launch}}}
			if denied, err := e.decorate(t.Context(), c, &master.Offer{}, call); err != nil || len(denied) > 0 {
				t.Errorf("framework %s: %v, %v", c.framework, denied, err)
			}
		}
		for i := range calls {
			all.Go(func() { accept(caller{principal: "busy", framework: fmt.Sprint(i)}) })
		}
		synctest.Wait()
		all.Go(func() { accept(caller{principal: "other", framework: "f"}) })
		synctest.Wait()
		count := map[string]int{}
		for len(asked) > 0 {
			count[<-asked]++
		}
		if count["busy"] != tasksAtOnce || count["other"] != 1 {
			t.Errorf("hook calls in progress per principal: got %v, want busy:%d other:1", count, tasksAtOnce)
		}
		close(answer)
		all.Wait()
	})
}
