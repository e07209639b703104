package api

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"net/url"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/scheduler"
	apiview "github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// masterMetrics returns a source of the master's metrics. While this master isn't the leader, the source adds only
// master/elected and master/uptime_secs.
func masterMetrics(m change.Master, calls *scheduler.Endpoint, started time.Time) func(map[string]float64) {
	return func(into map[string]float64) {
		now := time.Now()
		s := m.State()
		if s == nil {
			into["master/elected"] = 0
			into["master/uptime_secs"] = now.Sub(started).Seconds()
			return
		}
		maps.Copy(into, s.Metrics(now))
		calls.AddRefused(into)
		allocatorMetrics(into, s.Agents())
	}
}

// maxMetricBytes limits the names of frameworks' metrics in one response. That's enough for about 100,000 ordinary ones. Frameworks
// have about 65 each, and one more for each role.
const maxMetricBytes = 100_000 * 64

// addFrameworkMetrics returns a function that adds the metrics of the frameworks that a caller may see. If there are too many
// frameworks, it leaves out the last ones.
func addFrameworkMetrics(c MasterConfig, calls *scheduler.Endpoint) func(context.Context, auth.Principal, map[string]float64) error {
	m, control, shares := c.Master, c.Control, &roleMetrics{}
	return func(ctx context.Context, who auth.Principal, into map[string]float64) error {
		view, err := control.View(ctx, who, authorizer.ViewFramework)
		s := m.State()
		if s == nil {
			addStandbyMetrics(into)
		}
		if err != nil || s == nil {
			return err
		}
		room := maxMetricBytes
		for f := range auth.Select(ctx, view, s.Frameworks(), func(f *master.Framework) auth.Object { return apiview.FrameworkObject(f) }) {
			before, prefix := len(into), frameworkPrefix(f)
			frameworkMetrics(into, f)
			addFilters(into, f, c.Filters)
			counts := calls.Counts(f.ID)
			counts.AddTo(into, prefix)
			if f.Principal != "" {
				name := "frameworks/" + display.Excerpt(f.Principal, 255)
				into[name+"/messages_received"] += float64(counts.Received)
				into[name+"/messages_processed"] += float64(counts.Processed)
			}
			if room -= (len(into) - before) * max(len(prefix), 64); room < 0 {
				break
			}
		}
		return cmp.Or(view.Err(), shares.add(ctx, control, who, s, into))
	}
}

// addStandbyMetrics adds zeros for the metrics about the cluster. Mesos's masters all have the same names, and its exporters report an
// error for each that is missing. Prometheus doesn't get these: a zero would look like a fact there.
func addStandbyMetrics(into map[string]float64) {
	zeros := master.ZeroMetrics()
	allocatorMetrics(zeros, func(func(*master.Agent) bool) {})
	maps.Copy(zeros, into)
	maps.Copy(into, zeros)
}

// addFilters adds a framework's filters to those of its roles.
func addFilters(into map[string]float64, f *master.Framework, filters func(framework, role string) int) {
	if filters == nil {
		return
	}
	for _, role := range f.Roles {
		into["allocator/mesos/offer_filters/roles/"+role+"/active"] += float64(filters(f.ID, role))
	}
}

// frameworkPrincipals returns a function that yields the principals of the frameworks in a view.
func frameworkPrincipals(m change.Master) func(context.Context, *auth.View) iter.Seq[string] {
	return func(ctx context.Context, view *auth.View) iter.Seq[string] {
		return func(yield func(string) bool) {
			if s := m.State(); s != nil {
				seen := auth.Select(ctx, view, s.Frameworks(), func(f *master.Framework) auth.Object { return apiview.FrameworkObject(f) })
				seen(func(f *master.Framework) bool { return yield(f.Principal) })
			}
		}
	}
}

// allocatorMetrics adds the metrics that Mesos's allocator has about resources.
func allocatorMetrics(into map[string]float64, agents iter.Seq[*master.Agent]) {
	var total, free resource.Quantities
	for a := range agents {
		total, free = sum(total, a.Total), sum(free, a.Free)
	}
	for _, name := range []string{"cpus", "mem", "disk"} {
		prefix := "allocator/mesos/resources/" + name
		into[prefix+"/total"] = total.Get(name).Float()
		into[prefix+"/offered_or_allocated"] = (total.Get(name) - free.Get(name)).Float()
	}
	// If there is an allocator plugin, the daemon replaces these with the length of its queue.
	into["allocator/event_queue_dispatches"] = 0
	into["allocator/mesos/event_queue_dispatches"] = 0
}

func sum(q resource.Quantities, more resource.Resources) resource.Quantities {
	if all, err := q.Add(more.Scalars()); err == nil {
		return all
	}
	return q
}

// frameworkPrefix returns the prefix of a framework's metrics.
func frameworkPrefix(f *master.Framework) string {
	return "master/frameworks/" + url.PathEscape(f.Name) + "/" + f.ID + "/"
}

// frameworkMetrics adds the metrics that come from a framework's state.
func frameworkMetrics(into map[string]float64, f *master.Framework) {
	prefix := frameworkPrefix(f)
	into[prefix+"subscribed"] = number(f.Connected)
	for _, role := range f.Roles {
		into[prefix+"roles/"+role+"/suppressed"] = number(f.IsSuppressed(role))
	}
	for value, name := range mesos.TaskState_name {
		kind := "active"
		if master.Terminal(mesos.TaskState(value)) {
			kind = "terminal"
		}
		into[prefix+"tasks/"+kind+"/"+strings.ToLower(name)] = float64(f.TasksByState[value])
	}
}

func number(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
