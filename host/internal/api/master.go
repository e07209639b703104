package api

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mezzo-cluster/mezzo/host/internal/api/about"
	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/events"
	"github.com/mezzo-cluster/mezzo/host/internal/api/masterapi"
	"github.com/mezzo-cluster/mezzo/host/internal/api/metrics"
	"github.com/mezzo-cluster/mezzo/host/internal/api/proxy"
	"github.com/mezzo-cluster/mezzo/host/internal/api/scheduler"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
)

// realmScheduler is the authentication realm of schedulers. The name is Mesos's.
const realmScheduler = "mesos-master-scheduler"

// Common configures what the APIs of masters and agents have in common.
type Common struct {
	// Authenticator authenticates requests; nil lets everybody in.
	Authenticator auth.Authenticator
	// AllowAnonymous says what needs no credentials: "frameworks", "reads" or "writes".
	AllowAnonymous []string
	// Gate admits requests; nil admits all.
	Gate *admit.Gate
	// Control authorizes requests; nil allows everything.
	Control *auth.Control
	// Audit records changes; nil records them in Log.
	Audit *auth.Auditor
	// Problems returns the reasons why the daemon is unhealthy, or nothing if it is healthy. It may be nil, and must be
	// safe for concurrent use.
	Problems func() []string
	// Flags are the daemon's settings by name, without secrets.
	Flags map[string]string
	// LogFile is the path of the log. It is empty if there is no file.
	LogFile string
	// Level is the level of Log, which clients can raise. It may be nil.
	Level *telemetry.Level
	// Started is when the process started.
	Started time.Time
	// Metrics are sources of metrics with Mesos's names, in addition to the state machine's.
	Metrics []metrics.Source
	// Registry holds all metrics for Prometheus. The API adds those with Mesos's names, so each API needs a registry of
	// its own.
	Registry *prometheus.Registry
	// Disabled are the paths of endpoints that refuse all requests.
	Disabled []string
	// Extra are additional endpoints of the daemon.
	Extra []endpoint.Route
	Log   *slog.Logger
}

// MasterConfig configures the API of a master.
type MasterConfig struct {
	Common
	// Master gives access to the state machine while this master is the leader.
	Master     change.Master
	Leadership endpoint.Leadership
	Logins     *replica.Decoded[user.Logins]
	// Feed has the changes of the state machine.
	Feed *masterapi.Feed
	// MaxSubscribers limits the operators' event streams; 0 means events.DefaultMost.
	MaxSubscribers int
	// Proxy passes requests on to agents. It may be nil.
	Proxy *proxy.Proxy
	// Cluster is the name of the cluster. It may be empty.
	Cluster string
	// Decorate lets hooks change tasks. It is nil without hooks.
	Decorate scheduler.Decorator
	// Throttles are the rate limits of frameworks.
	Throttles scheduler.Throttles
	// Tracer traces the calls of frameworks. It is nil if tracing is off.
	Tracer *telemetry.Tracer
	// Considered waits until the allocator has considered all changes so far; nil doesn't wait.
	Considered func(context.Context)
	// Filters returns how many of a framework's declines are in effect in a role. It may be nil.
	Filters func(framework, role string) int
	// Replies delivers the state machine's replies to the requests that wait for them.
	Replies *change.Replies
	// UI are the endpoints of the web UI.
	UI []endpoint.Route
}

// Master is the HTTP API of a master. It is safe for concurrent use.
type Master struct {
	mux   *endpoint.Mux
	calls *scheduler.Endpoint
}

// NewMaster returns the API of a master.
func NewMaster(c MasterConfig) *Master {
	c.fill()
	reader, changes := endpoint.NewCalls(), change.NewSender(c.Master, c.Audit, c.Replies, c.Considered)
	calls := scheduler.New(scheduler.Config{
		Master: c.Master, Changes: changes, Control: c.Control, Calls: reader, Gate: c.Gate, Log: c.Log,
		Decorate: c.Decorate, Tracer: c.Tracer, Throttles: c.Throttles, Logins: c.Logins,
	})
	subscribers := events.NewSubscribers(cmp.Or(c.MaxSubscribers, events.DefaultMost), c.Gate, c.Log)
	c.Metrics = append(c.Metrics, func(into map[string]float64) {
		if c.Master.State() != nil {
			into["master/operator_event_stream_subscribers"] = float64(subscribers.Len())
			into["master/http_cache_hits"] = 0
		}
	})
	daemon := c.about("master", masterapi.RealmRead, masterMetrics(c.Master, calls, c.Started))
	daemon.AddMetrics, daemon.Principals = addFrameworkMetrics(c, calls), frameworkPrincipals(c.Master)
	mux := endpoint.NewMux(c.Authenticator, "master")
	mux.Gate, mux.Audit = c.Gate, c.Audit
	mux.GuestRealms = c.guestRealms(map[string]string{"frameworks": realmScheduler, "reads": masterapi.RealmRead, "writes": masterapi.RealmWrite})
	mux.Handle(daemon.Routes()...)
	mux.Handle(masterapi.New(masterapi.Config{
		Leadership: c.Leadership, Control: c.Control, Calls: reader, Changes: changes,
		Feed: c.Feed, Subscribers: subscribers, About: daemon, Cluster: c.Cluster,
	}).Routes()...)
	mux.Handle(endpoint.Route{
		Path: scheduler.Path, Methods: []string{http.MethodPost}, Realm: realmScheduler, Class: endpoint.ByType,
		Handler: endpoint.LeaderOnly(c.Leadership, calls.Handle),
	}, endpoint.Route{Path: scheduler.ChoicesPath, Exact: true, Methods: []string{http.MethodPost}, Realm: realmScheduler, Handler: calls.Choices}, endpoint.Route{
		Path: scheduler.LaunchesPath, Exact: true, Methods: []string{http.MethodGet}, Realm: masterapi.RealmRead,
		Handler: endpoint.LeaderOnly(c.Leadership, calls.Launches),
	}, endpoint.Route{
		Path: remoteauth.AuthorizePath, Exact: true, Methods: []string{http.MethodPost}, Realm: masterapi.RealmRead,
		Class: endpoint.In(admit.Reads), Apart: " (authorize)", Handler: endpoint.LeaderOnly(c.Leadership, calls.Consult),
	})
	if c.Proxy != nil {
		mux.Handle(endpoint.Route{
			Path: proxy.Path, Methods: []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut}, Realm: masterapi.RealmWrite,
			Body: endpoint.MessageOrStream, Class: endpoint.In(admit.Streams), Handler: endpoint.LeaderOnly(c.Leadership, c.Proxy.Handle),
		})
	}
	mux.Handle(c.Extra...)
	mux.Handle(c.UI...)
	mux.Handle(endpoint.Route{Path: "/help", Handler: daemon.Help(mux)})
	c.disable(mux)
	return &Master{mux: mux, calls: calls}
}

// ServeHTTP implements http.Handler. Wrap the API in endpoint.Guard before you serve it.
func (m *Master) ServeHTTP(w http.ResponseWriter, r *http.Request) { m.mux.ServeHTTP(w, r) }

// Streams returns the schedulers' event streams. The state machine's events are sent there.
func (m *Master) Streams() *scheduler.Streams { return m.calls.Streams() }

// fill replaces nil fields with defaults.
func (c *Common) fill() {
	if c.Authenticator == nil {
		c.Authenticator = auth.NoAuthentication{}
	}
	if c.Control == nil {
		c.Control = auth.NewControl(nil)
	}
	if c.Problems == nil {
		c.Problems = func() []string { return nil }
	}
	if c.Registry == nil {
		c.Registry = prometheus.NewRegistry()
	}
	if c.Log == nil {
		c.Log = slog.Default()
	}
	if c.Audit == nil {
		c.Audit = auth.NewAuditor(c.Log)
	}
}

// guestRealms looks up the realms that AllowAnonymous names.
func (c *Common) guestRealms(byName map[string]string) (realms []string) {
	for _, name := range c.AllowAnonymous {
		realms = append(realms, byName[name])
	}
	return realms
}

func (c *Common) disable(mux *endpoint.Mux) {
	for _, path := range c.Disabled {
		if !mux.Disable(path) {
			c.Log.Warn("disabled_endpoints has an unknown path; /help lists the endpoints", "path", path)
		}
	}
}

// about describes the daemon and registers its metrics.
func (c *Common) about(name, realm string, machine metrics.Source) *about.Daemon {
	snapshot := metrics.NewSnapshot(append([]metrics.Source{machine}, c.Metrics...)...)
	c.Registry.MustRegister(metrics.NewCollector(snapshot))
	c.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "mezzo_problems", Help: "How many problems /health lists."},
		func() float64 { return float64(len(c.Problems())) }))
	return &about.Daemon{
		Name: name, Realm: realm, Control: c.Control, Problems: c.Problems, Flags: c.Flags,
		LogFile: c.LogFile, Level: cmp.Or(c.Level, &telemetry.Level{}), Audit: c.Audit, Gate: c.Gate,
		Started: c.Started, Metrics: snapshot, Prometheus: c.Registry,
	}
}
