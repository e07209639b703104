package status

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// schedulerHeadStart is how long status waits for one scheduler's job lists before it also asks the next scheduler.
	schedulerHeadStart = 500 * time.Millisecond
	// routeTime is how long a route change may take to reach a front door.
	routeTime = 2 * time.Second
)

// listedJob is the part of a job's status that tells whether it's down.
type listedJob struct {
	Name      string         `json:"name"`
	Type      string         `json:"type"`
	Stopped   bool           `json:"stopped"`
	Stable    int            `json:"stable"`
	Wanted    int            `json:"wanted"`
	Serving   int            `json:"serving"`
	FrontDoor bool           `json:"front_door"`
	OldRoutes map[string]int `json:"old_routes"`
}

// isDown reports whether a job that used to work now fails for some clients. A front door job is down as soon as one
// instance is missing, because each machine's front door has its own clients.
func (j listedJob) isDown() bool {
	if j.Stopped || j.Stable == 0 || j.Serving >= j.Wanted {
		return false
	}
	return j.FrontDoor || j.Type == "service" && j.Serving == 0
}

// readServices reports the services that are down, among those that the user may see. One scheduler may be frozen or
// cut off from the leader, so it asks all of them and takes the first complete answer. If no scheduler answers, it
// reports nothing, because readSchedulers already reports that.
func (s *clusterStatus) readServices(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	schedulers := group.Client{Login: c.Client}
	apis := namedSchedulers()
	if len(apis) == 0 {
		apis, _ = schedulers.Listed(ctx)
	}
	answers := make(chan outages, len(apis))
	for n, api := range apis {
		go func() {
			_ = backoff.Sleep(ctx, time.Duration(n)*schedulerHeadStart) // if ctx is canceled, the next call fails
			answers <- askForOutages(ctx, schedulers, api)
		}()
	}
	var failure error
	for range apis {
		answer := <-answers
		if answer.whole {
			s.problem(len(answer.down) > 0, "services are down: "+cli.SomeOf(answer.down)+"; `mezzo job status` says why")
			s.problem(len(answer.stale) > 0, "on "+cli.SomeOf(answer.stale)+": the front door doesn't get new routes")
			return nil
		}
		failure = cmp.Or(failure, answer.failure)
	}
	if failure != nil {
		s.problem(true, "the services' health is unknown: "+cli.FirstLine(failure.Error()))
	}
	return nil
}

// outages is one scheduler's report. The zero value means that the scheduler didn't answer.
type outages struct {
	// down lists the services that are down. stale lists the machines whose front door is stuck with old routes.
	down, stale []string
	// whole is set if the scheduler listed all jobs. failure is set if the scheduler listed the teams, but failed to list their jobs.
	whole   bool
	failure error
}

func askForOutages(ctx context.Context, schedulers group.Client, api string) (o outages) {
	var visible struct{ Teams []struct{ Name string } }
	if schedulers.Get(ctx, api, "/v1/teams", &visible) != nil {
		return outages{}
	}
	for _, team := range visible.Teams {
		var jobs []listedJob
		err := schedulers.Get(ctx, api, "/v1/jobs?team="+url.QueryEscape(team.Name), &jobs)
		if err != nil && !leader.IsStatus(err, http.StatusForbidden) && !leader.IsStatus(err, http.StatusNotFound) {
			return outages{failure: err}
		}
		for _, j := range jobs {
			if j.isDown() {
				o.down = append(o.down, fmt.Sprintf("%s of team %s (%d of %d ready)", j.Name, team.Name, j.Serving, j.Wanted))
			}
			o.stale = append(o.stale, staleDoors(ctx, schedulers, api, team.Name, j)...)
		}
	}
	o.whole = true
	return o
}

// staleDoors returns the hosts whose front door is stuck with outdated routes. It waits for routeTime to give the routes time to arrive.
func staleDoors(ctx context.Context, schedulers group.Client, api, team string, j listedJob) (hosts []string) {
	if len(j.OldRoutes) == 0 || backoff.Sleep(ctx, routeTime) != nil {
		return nil
	}
	var later listedJob
	_ = schedulers.Get(ctx, api, "/v1/jobs/"+j.Name+"?team="+url.QueryEscape(team), &later) // on error, no host is reported
	for host, had := range j.OldRoutes {
		if has, behind := later.OldRoutes[host]; behind && has == had {
			hosts = append(hosts, host)
		}
	}
	slices.Sort(hosts)
	return hosts
}
