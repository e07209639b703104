package daemon

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

const (
	// contactInterval is the interval between health checks of the leading master, and contactTimeout is their timeout.
	contactInterval = 2 * time.Second
	contactTimeout  = 5 * time.Second
	// handOverTime is how long the leader must be cut off from the masters before it hands over. The successor must have been in
	// contact for just as long. The delay avoids a handover when all schedulers lose or regain the masters at about the same time.
	handOverTime = 10 * time.Second
	// maxProblem is the maximum length, in characters, of the message that says why a scheduler can't run jobs.
	maxProblem = 500
)

// contact tracks whether a scheduler can reach the masters. The zero value is ready to use, and it's safe for concurrent use.
type contact struct {
	mu sync.Mutex
	// failure is the latest call's error. The since field is when the current run of failures or successes began, or zero before any call.
	failure error
	since   time.Time
	// ofTeams returns a message if the jobs of any team can't run, or "". The message names the team and the reason.
	ofTeams func() string
}

func (c *contact) note(err error, began time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.since.IsZero() || (err == nil) != (c.failure == nil) {
		c.since = began
	}
	c.failure = err
}

func (c *contact) isLost(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure != nil && now.Sub(c.since) >= handOverTime
}

func (c *contact) describe(a group.About, now time.Time) group.About {
	c.mu.Lock()
	defer c.mu.Unlock()
	a.ReachesMasters = c.failure == nil && !c.since.IsZero() && now.Sub(c.since) >= handOverTime
	if c.failure != nil {
		a.CannotRun = fmt.Sprintf("it can't reach the leading master: %.*s", maxProblem, c.failure)
	} else if c.ofTeams != nil {
		a.CannotRun = c.ofTeams()
	}
	return a
}

func (c *contact) addTo(about func() group.About) func() group.About {
	return func() group.About { return c.describe(about(), time.Now()) }
}

// watch polls the masters until ctx ends. If this scheduler leads but can't reach the masters, it hands leadership to one that can.
func (c *contact) watch(ctx context.Context, t *teams) error {
	c.mu.Lock()
	c.ofTeams = t.firstProblem
	c.mu.Unlock()
	for {
		began, pause := time.Now(), contactInterval
		err := t.callMasters(ctx)
		c.note(err, began)
		if c.isLost(time.Now()) {
			if to := t.server.Store.HandOver(ctx, func(a group.About) bool { return a.ReachesMasters }); to != "" {
				t.log.Warn("handing over to a scheduler that can reach the masters", "address", to, "error", err)
				pause = handOverTime // if the other scheduler loses the election, don't retry at once
			}
		}
		if err := backoff.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// callMasters returns an error if the leading master can't be reached. A refusal isn't an error here, since the master did answer.
func (t *teams) callMasters(ctx context.Context) error {
	open, _ := t.current()
	masters := t.server.Masters
	if len(open) > 0 {
		masters = open[slices.Min(slices.Collect(maps.Keys(open)))].team.Masters
	}
	ctx, cancel := context.WithTimeout(ctx, contactTimeout)
	defer cancel()
	_, err := masters.Operator(ctx, &master.Call{Type: master.Call_GET_HEALTH.Enum()})
	if answer, answered := errors.AsType[*leader.StatusError](err); answered && answer.Status < http.StatusInternalServerError {
		return nil
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no answer within %s; check the network and the firewalls between them", contactTimeout)
	}
	return err
}

// firstProblem says why the leader can't run the jobs of a team. It returns "" if all is well, or if this scheduler doesn't lead.
func (t *teams) firstProblem() string {
	open, _ := t.current()
	for _, name := range slices.Sorted(maps.Keys(open)) {
		if problem := open[name].team.Problem(); problem != "" {
			return fmt.Sprintf("team %s: %.*s", name, maxProblem, problem)
		}
	}
	return ""
}
