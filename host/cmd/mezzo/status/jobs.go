package status

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

const (
	// schedulerHeadStart is how long status waits for one scheduler's list before it also asks the next scheduler.
	schedulerHeadStart = 500 * time.Millisecond
	// routeTime is how long a route change may take to reach a front door.
	routeTime = 2 * time.Second
	// noticeTime is how long status gives the schedulers to notice a new agent. With over 250 agents, they can take longer.
	noticeTime = 2 * time.Second
)

// awaitNewAgents gives the schedulers time to notice an agent that has just joined or returned. Until they do, they can't report
// that its front door is down.
func awaitNewAgents(ctx context.Context, c *client.Client) {
	var newest int64
	_, _ = c.EachAgent(ctx, func(a *master.Response_GetAgents_Agent) { // the policies may hide the agents
		newest = max(newest, a.GetRegisteredTime().GetNanoseconds())
	})
	age := max(0, time.Since(time.Unix(0, newest))) // the master's clock may be ahead
	_ = backoff.Sleep(ctx, noticeTime-age)          // if ctx is canceled, the next call fails
}

// readJobs reports the problems of the jobs that the user may see. One scheduler may be frozen or cut off from the leader, so
// it asks all of them and takes the first list. If no scheduler answers, it reports nothing, because readSchedulers reports that.
func (s *clusterStatus) readJobs(ctx context.Context, c *client.Client, apis []string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	schedulers := group.Client{Login: c.Client}
	if len(apis) == 0 {
		apis, _ = schedulers.Listed(ctx)
	}
	answers := make(chan jobReport, len(apis))
	for n, api := range apis {
		go func() {
			_ = backoff.Sleep(ctx, time.Duration(n)*schedulerHeadStart) // if ctx is canceled, the next call fails
			answers <- askAboutJobs(ctx, schedulers, api)
		}()
	}
	var failure error
	for range apis {
		r := <-answers
		if r.err == nil {
			s.problem(len(r.Down) > 0, "services are down: "+cli.SomeOf(r.Down)+"; `mezzo job status` says why")
			s.problem(len(r.stale) > 0, "on "+cli.SomeOf(r.stale)+": the front door doesn't get new routes")
			s.Problems = append(s.Problems, r.Others...)
			return nil
		}
		if group.Answered(r.err) && !isRefusal(r.err) {
			failure = cmp.Or(failure, r.err)
		}
	}
	if leader.IsStatus(failure, http.StatusNotFound) || leader.IsStatus(failure, http.StatusBadRequest) {
		s.Warnings = append(s.Warnings, "the services' health is unknown until the job schedulers are upgraded")
	} else if failure != nil {
		s.problem(true, "the services' health is unknown: "+cli.FirstLine(failure.Error()))
	}
	return nil
}

func isRefusal(err error) bool {
	return leader.IsStatus(err, http.StatusForbidden) || leader.IsStatus(err, http.StatusUnauthorized)
}

// jobReport is one scheduler's answer.
type jobReport struct {
	group.Problems

	// stale lists the machines whose front door is stuck with old routes.
	stale []string
	err   error
}

// askAboutJobs gets a scheduler's list. If a front door lacks routes, it gives them routeTime to arrive, and asks again.
func askAboutJobs(ctx context.Context, schedulers group.Client, api string) (r jobReport) {
	r.err = schedulers.Get(ctx, api, "/v1/problems", &r.Problems)
	if len(r.OldRoutes) == 0 || backoff.Sleep(ctx, routeTime) != nil {
		return r
	}
	var later group.Problems
	_ = schedulers.Get(ctx, api, "/v1/problems", &later) // on error, no host is reported
	for host, had := range r.OldRoutes {
		if has, behind := later.OldRoutes[host]; behind && has == had {
			r.stale = append(r.stale, host)
		}
	}
	slices.Sort(r.stale)
	return r
}
