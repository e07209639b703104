// Package about serves what every daemon, master or agent, reports about itself: its health, version, settings,
// metrics, machine and endpoints.
//
// It imports host/internal/auth, internal/version and other packages of host/internal/api, but neither host/internal/master nor host/internal/agent.
package about

import (
	"context"
	"iter"
	"maps"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/metrics"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/measure"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/duration"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Daemon describes a daemon. Set all fields that don't say otherwise. The methods are safe for concurrent use.
type Daemon struct {
	// Name is "master" or "agent".
	Name string
	// Realm is the authentication realm of the endpoints that need to know the caller.
	Realm string
	// Control authorizes reads of the settings and the metrics.
	Control *auth.Control
	// Problems returns the reasons why the daemon is unhealthy, or nothing if it is healthy.
	Problems func() []string
	// Flags are the daemon's settings by name, without secrets.
	Flags map[string]string
	// Metrics are the metrics with Mesos's names.
	Metrics *metrics.Snapshot
	// AddMetrics adds metrics that only some callers may see. It may be nil.
	AddMetrics func(ctx context.Context, who auth.Principal, into map[string]float64) error
	// Principals yields the principals of the frameworks in a view. It may be nil.
	Principals func(context.Context, *auth.View) iter.Seq[string]
	// Gate admits the daemon's requests. It may be nil.
	Gate *admit.Gate
	// Prometheus has the other metrics in Prometheus's format.
	Prometheus prometheus.Gatherer
	// LogFile is the path of the log. It is empty if there is no file.
	LogFile string
	// Level is the log's level.
	Level *telemetry.Level
	// Audit records changes of the level, and profiles.
	Audit *auth.Auditor
	// Started is when the daemon started.
	Started time.Time
}

// monitoring keeps requests for metrics from waiting behind other reads. Without authentication, all reads have the same principal.
const monitoring = " (metrics)"

// Routes returns the endpoints that every daemon has.
func (d *Daemon) Routes() []endpoint.Route {
	return []endpoint.Route{
		{Path: "/health", Exempt: true, Handler: d.health},
		{Path: "/version", Handler: d.version},
		{Path: "/flags", Realm: d.Realm, Methods: []string{http.MethodGet, http.MethodHead}, Handler: d.flags},
		{Path: "/metrics/snapshot", Realm: d.Realm, Apart: monitoring, Handler: d.snapshot},
		{Path: "/metrics", Realm: d.Realm, Exact: true, Apart: monitoring, Handler: d.prometheus},
		{Path: "/logging/toggle", Realm: d.Realm, NoGuests: true, Handler: d.toggle},
		{Path: profilePath, Realm: d.Realm, NoGuests: true, Apart: " (profiles)", Handler: d.profile},
		{Path: "/system/stats.json", Realm: d.Realm, Handler: d.system},
	}
}

// health answers 200 without a body, as in Mesos, or 503 with one problem per line.
func (d *Daemon) health(w http.ResponseWriter, _ *http.Request, _ auth.Principal) error {
	if problems := d.Problems(); len(problems) > 0 {
		return endpoint.Errorf(http.StatusServiceUnavailable, "%s\n", strings.Join(problems, "\n"))
	}
	endpoint.Empty(w, http.StatusOK)
	return nil
}

// Healthy reports whether the daemon has no problems.
func (d *Daemon) Healthy() bool { return len(d.Problems()) == 0 }

func (d *Daemon) version(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
	return endpoint.Document(w, r, func(doc *document.Writer) {
		b := build()
		doc.Begin("")
		doc.Str("build_date", b.GetBuildDate())
		doc.Num("build_time", b.GetBuildTime())
		doc.Str("build_user", b.GetBuildUser())
		doc.Str("git_sha", b.GetGitSha())
		doc.Str("mezzo_version", version.Mezzo())
		doc.Str("version", b.GetVersion())
		doc.End()
	})
}

// WriteBuild writes the fields with which state documents begin.
func WriteBuild(doc *document.Writer) {
	b := build()
	doc.Str("version", b.GetVersion())
	doc.Str("mezzo_version", version.Mezzo())
	doc.Str("git_sha", b.GetGitSha())
	doc.Str("build_date", b.GetBuildDate())
	doc.Num("build_time", b.GetBuildTime())
	doc.Str("build_user", b.GetBuildUser())
}

// Build returns the daemon's version as a message. Its version number is that of the Mesos release whose API we
// implement, because clients use it to decide which features to use.
func (d *Daemon) Build() *mesos.VersionInfo { return build() }

func build() *mesos.VersionInfo {
	number, revision, user := version.Mesos, version.Revision(), ""
	var date string
	var seconds float64
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if t, err := time.Parse(time.RFC3339, s.Value); s.Key == "vcs.time" && err == nil {
				date, seconds = t.UTC().Format(time.DateTime), float64(t.Unix())
			}
		}
	}
	return &mesos.VersionInfo{
		Version: &number, BuildDate: &date, BuildTime: &seconds, BuildUser: &user, GitSha: &revision,
	}
}

func (d *Daemon) flags(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if err := d.checkFlags(r.Context(), who); err != nil {
		return err
	}
	return endpoint.Document(w, r, func(doc *document.Writer) {
		doc.Begin("")
		d.WriteFlags(doc)
		doc.End()
	})
}

// checkFlags returns nil if a caller may see the settings.
func (d *Daemon) checkFlags(ctx context.Context, who auth.Principal) error {
	_, err := d.Control.Check(ctx, who, authorizer.ViewFlags, auth.Cluster{})
	return endpoint.AccessError(err)
}

// FlagsVisible reports whether a caller may see the settings.
func (d *Daemon) FlagsVisible(ctx context.Context, who auth.Principal) (bool, error) {
	return d.Control.Sees(ctx, who, authorizer.ViewFlags, auth.Cluster{})
}

// WriteFlags writes the settings as the field `flags`.
func (d *Daemon) WriteFlags(doc *document.Writer) {
	doc.Begin("flags")
	for _, name := range slices.Sorted(maps.Keys(d.Flags)) {
		doc.Str(name, d.Flags[name])
	}
	doc.End()
}

// FlagMessages returns the settings as messages, sorted by name, if the caller may see them.
func (d *Daemon) FlagMessages(ctx context.Context, who auth.Principal) ([]*mesos.Flag, error) {
	if err := d.checkFlags(ctx, who); err != nil {
		return nil, err
	}
	var out []*mesos.Flag
	for _, name := range slices.Sorted(maps.Keys(d.Flags)) {
		value := d.Flags[name]
		out = append(out, &mesos.Flag{Name: &name, Value: &value})
	}
	return out, nil
}

// metricSize is about how many bytes a metric takes in a sorted snapshot. A tenant can have tens of thousands.
const metricSize = 200

// visibleMetrics returns the metrics that a caller may see, by name.
func (d *Daemon) visibleMetrics(ctx context.Context, who auth.Principal) (map[string]float64, error) {
	if err := d.Control.CheckRead(ctx, who, "/metrics/snapshot"); err != nil {
		return nil, endpoint.AccessError(err)
	}
	all := d.Metrics.Read()
	if d.AddMetrics != nil {
		if err := d.AddMetrics(ctx, who, all); err != nil {
			return nil, endpoint.AccessError(err)
		}
	}
	return all, admit.From(ctx).Hold(int64(len(all) * metricSize))
}

// WriteMetrics answers GET_METRICS with the metrics that a caller may see, sorted by name. The caller sets only the type of
// response.
func (d *Daemon) WriteMetrics(w http.ResponseWriter, r *http.Request, who auth.Principal, media endpoint.Media, response proto.Message) error {
	all, err := d.visibleMetrics(r.Context(), who)
	if err != nil {
		return err
	}
	each := endpoint.Messages(slices.Values(metrics.Names(all)), func(name string) *mesos.Metric {
		return &mesos.Metric{Name: &name, Value: new(all[name])}
	})
	part := endpoint.Part{Name: "get_metrics", Lists: []endpoint.List{{Name: "metrics", Each: each}}}
	return endpoint.Large(w, r, media, response, part, func() error { return nil })
}

func (d *Daemon) snapshot(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	// Our metrics are always available at once, so the timeout has no effect. An invalid one is still an error.
	params, err := endpoint.Params(r)
	if err != nil {
		return err
	}
	if timeout := params.Get("timeout"); timeout != "" {
		if _, err := duration.Parse(timeout); err != nil {
			return endpoint.BadRequest("Invalid timeout '%s': %v", timeout, err)
		}
	}
	all, err := d.visibleMetrics(r.Context(), who)
	if err != nil {
		return err
	}
	return endpoint.Document(w, r, func(doc *document.Writer) {
		doc.Begin("")
		for _, name := range metrics.Names(all) {
			doc.Num(name, all[name])
		}
		doc.End()
	})
}

func (d *Daemon) prometheus(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if err := d.Control.CheckRead(r.Context(), who, "/metrics"); err != nil {
		return endpoint.AccessError(err)
	}
	own := prometheus.NewRegistry()
	own.MustRegister(d.gateMetrics(r.Context(), who))
	const memory = 2 << 20 // for the gathered metrics and a compressor
	if err := admit.From(r.Context()).Hold(memory); err != nil {
		return err
	}
	measure.Handler(prometheus.Gatherers{d.Prometheus, own}).ServeHTTP(w, r)
	return nil
}

func (d *Daemon) system(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
	all := map[string]float64{}
	metrics.System(all)
	return endpoint.Document(w, r, func(doc *document.Writer) {
		doc.Begin("")
		doc.Num("avg_load_15min", all["system/load_15min"])
		doc.Num("avg_load_1min", all["system/load_1min"])
		doc.Num("avg_load_5min", all["system/load_5min"])
		doc.Int("cpus_total", int64(all["system/cpus_total"]))
		doc.Int("mem_free_bytes", int64(all["system/mem_free_bytes"]))
		doc.Int("mem_total_bytes", int64(all["system/mem_total_bytes"]))
		doc.End()
	})
}
