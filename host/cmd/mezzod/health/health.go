// Package health serves the findings of `mezzo status` on the leading master, to the web UI and to Prometheus. It runs the
// command's own code with the caller's credentials. That makes it a client, which the daemon can't import.
package health

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzo/status"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/web"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/measure"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// checkTime limits a check, so that a scrape doesn't time out. maxAge is how long a result is reused.
const checkTime, maxAge = 25 * time.Second, 5 * time.Second

// topic matches a problem. Its group leaves out the machines and details, which may change while the problem lasts.
var topic = regexp.MustCompile(`(?s)^(?:on .*?: )?(.*?)(?:(?::|;| is) .*)?$`)

type checker struct {
	web.Config

	api    func() http.Handler
	logins *auth.Shared
	calls  sync.Map // see shared
}

// Routes returns the endpoints, for daemon.Options.ClientRoutes.
func Routes(api func() http.Handler, ui web.Config, logins *auth.Shared) []endpoint.Route {
	c := &checker{Config: ui, api: api, logins: logins}
	get, slow := []string{http.MethodGet}, endpoint.In(admit.Streams)
	return []endpoint.Route{
		{Path: "/ui/problems", Methods: get, Realm: c.Realm, NoGuests: true, Class: slow, Handler: endpoint.LeaderOnly(c.Leadership, c.page)},
		{Path: "/metrics/problems", Methods: get, Realm: c.Realm, Class: slow, Handler: endpoint.LeaderOnly(c.Leadership, c.metric)},
	}
}

func (c *checker) page(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	return endpoint.RespondJSON(w, r, c.check(r, who))
}

func (c *checker) metric(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if err := c.Control.CheckRead(r.Context(), who, "/metrics"); err != nil {
		return endpoint.AccessError(err)
	}
	// The login of `mezzo install monitoring` may read only metrics, but those of all teams. So its check uses the cluster's own login.
	if secret := c.logins.SchedulerSecret(); secret != "" && who.Name == team.Metrics && who.Claims[team.MetricsClaim] == "true" {
		r, who = r.Clone(r.Context()), auth.Principal{Name: team.Scheduler, Scheduler: true}
		r.SetBasicAuth(who.Name, secret)
	}
	options := prometheus.GaugeOpts{Name: "mezzo_cluster_problem", Help: "A problem that mezzo status shows."}
	problems, registry := prometheus.NewGaugeVec(options, []string{"topic", "text"}), prometheus.NewRegistry()
	for _, text := range c.check(r, who).Problems {
		text = strings.ToValidUTF8(text, "?")
		problems.WithLabelValues(topic.ReplaceAllString(text, "$1"), text).Set(1)
	}
	registry.MustRegister(problems)
	measure.Handler(registry).ServeHTTP(w, r)
	return nil
}

// check returns a caller's findings. All pages of one person share a check.
func (c *checker) check(r *http.Request, who auth.Principal) status.Findings {
	admit.From(r.Context()).Pause() // the check's own requests need seats
	return shared(&c.calls, fmt.Sprintf("%q %q %q %t", who.Name, who.Groups, who.Claims, who.Scheduler), func() status.Findings {
		ctx, cancel := context.WithTimeout(audit.Follow(context.Background()), checkTime) // others wait for it, even if this caller leaves
		defer cancel()
		audit.Dismiss(ctx) // a check also asks for what only administrators may see, but the caller hasn't tried anything
		config := leader.Config{Masters: []string{c.Scheme + "://master:5050"}, Transport: transport{c, r, who}}
		login, _ := leader.New(config) // can't fail
		return status.Check(ctx, &client.Client{Client: login})
	})
}

// shared calls read, unless a call with the same key is running, or has ended within maxAge. It then returns that call's result.
func shared[T any](calls *sync.Map, key string, read func() T) T {
	call, _ := calls.LoadOrStore(key, sync.OnceValue(func() T {
		defer time.AfterFunc(maxAge, func() { calls.Delete(key) })
		return read()
	}))
	return call.(func() T)() //nolint:forcetypeassert // keys of different types never match
}
