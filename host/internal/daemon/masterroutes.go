package daemon

import (
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/masterapi"
	"github.com/mezzo-cluster/mezzo/host/internal/api/metrics"
	"github.com/mezzo-cluster/mezzo/host/internal/api/scheduler"
	"github.com/mezzo-cluster/mezzo/host/internal/api/signin"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
)

// routes creates the master's API.
func (m *masterDaemon) routes() error {
	m.proxy = m.newProxy()
	ways, err := authentication(m.conf.Authentication, m.plugins, m.Log)
	if err != nil {
		return err
	}
	m.audit = auth.NewAuditor(m.Log)
	ways.Lifetime, ways.Audit = m.conf.SessionLifetime, m.audit
	signIn := signin.New(ways)
	m.ui = m.newUI()
	plugins := &pluginAPI{
		options: m.Options, host: m.plugins, dir: m.conf.PluginDir, control: m.control, audit: m.audit,
		read: masterapi.RealmRead, write: masterapi.RealmWrite,
	}
	throttles := scheduler.Throttles{}
	for _, l := range m.conf.RateLimits {
		throttles[l.Principal] = scheduler.NewThrottle(l.Rate.Interval(), l.Capacity)
	}
	m.api = api.NewMaster(api.MasterConfig{
		UI: m.ui.Routes(),
		Common: api.Common{
			Disabled: m.conf.DisabledEndpoints, Gate: m.gate, Audit: m.audit,
			Authenticator: signIn, Control: m.control, Problems: problems(m.plugins, m.memberProblems), Flags: flags(m.conf), Started: m.started,
			Metrics: []metrics.Source{m.metrics}, Registry: prometheusRegistry(m.plugins, m.measured),
			Log: m.Log, LogFile: m.logs.File, Level: &m.logs.Level,
			Extra: append(slices.Concat(plugins.routes(), m.memberRoutes(), m.joinRoutes(), signIn.Routes()), endpoint.Route{
				Path: "/explain", Exact: true, Realm: masterapi.RealmRead, Apart: " (explain)", Handler: endpoint.LeaderOnly(m, m.explain),
			}, endpoint.Route{
				Path: transport.ListenerPath, Exact: true, Methods: []string{http.MethodGet}, Handler: endpoint.LeaderOnly(m, m.agentListener),
			}),
		},
		MaxSubscribers: m.conf.MaxOperatorEventStreamSubscribers,
		Master:         m, Feed: &m.feed, Proxy: m.proxy, Leadership: m, Replies: m.replies, Considered: m.considered, Cluster: m.conf.Cluster,
		Decorate: m.decorator(), Tracer: m.tracer, Throttles: throttles,
	})
	return nil
}

// metrics adds the metrics that aren't part of the master's state.
func (m *masterDaemon) metrics(into map[string]float64) {
	m.store.Metrics(into)
	if e := m.epoch.Load(); e != nil {
		into["master/event_queue_dispatches"] = float64(e.loop.Len())
		e.loop.Slowest().AddTo(into, "master/")
		e.addAllocator(into)
	}
}
