// Package metrics serves a daemon's metrics in two forms: as Mesos's flat snapshot of names and numbers, and for
// Prometheus.
//
// It imports prometheus/client_golang and internal/server/measure.
package metrics

import (
	"maps"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mezzo-cluster/mezzo/internal/server/measure"
)

// HTTP counts requests and measures how long they take.
type HTTP = measure.HTTP

// NewHTTP returns the metrics of a daemon's HTTP listener.
func NewHTTP() *HTTP { return measure.NewHTTP() }

// Source adds metrics with Mesos's names to a snapshot. It must be safe for concurrent use.
type Source func(into map[string]float64)

// Snapshot reads metrics from several sources.
type Snapshot struct{ sources []Source }

// NewSnapshot returns a Snapshot of the machine's own metrics and those of the sources. If two sources have the same
// metric, the later one wins.
func NewSnapshot(sources ...Source) *Snapshot {
	return &Snapshot{sources: append([]Source{System}, sources...)}
}

// Read returns the current values of all metrics.
func (s *Snapshot) Read() map[string]float64 {
	all := map[string]float64{}
	for _, source := range s.sources {
		source(all)
	}
	return all
}

// Names returns the names of the metrics, sorted.
func Names(all map[string]float64) []string { return slices.Sorted(maps.Keys(all)) }

// System adds the system/* metrics: CPUs, load and memory. It omits what the operating system doesn't report.
func System(into map[string]float64) {
	into["system/cpus_total"] = float64(runtime.NumCPU())
	load, memory, ok := readSystem()
	if !ok {
		return
	}
	into["system/load_1min"], into["system/load_5min"], into["system/load_15min"] = load[0], load[1], load[2]
	into["system/mem_total_bytes"], into["system/mem_free_bytes"] = memory.total, memory.free
}

// memory is the machine's memory, in bytes.
type memory struct{ total, free float64 }

// Collector passes a Snapshot to Prometheus: `master/tasks_running` becomes `mezzo_master_tasks_running`. It omits
// metrics whose names contain a framework, a role or a principal, because Prometheus uses labels for these.
type Collector struct{ snapshot *Snapshot }

// NewCollector returns a Collector for a Snapshot.
func NewCollector(s *Snapshot) *Collector { return &Collector{snapshot: s} }

// Describe sends nothing, because the metrics aren't known until they are collected.
func (c *Collector) Describe(chan<- *prometheus.Desc) {}

// Collect sends the current values of the metrics.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	all := c.snapshot.Read()
	for _, name := range Names(all) {
		if strings.HasPrefix(name, "frameworks/") || strings.HasPrefix(name, "master/frameworks/") ||
			strings.Contains(name, "/roles/") {
			continue
		}
		desc := prometheus.NewDesc("mezzo_"+identifier(name), "The metric "+name+" of Mesos.", nil, nil)
		ch <- prometheus.MustNewConstMetric(desc, valueType(name), all[name])
	}
}

// counterName matches the names of the metrics that only grow. A test compares it with meanings.txt.
var counterName = regexp.MustCompile(strings.Join([]string{
	`/(messages|valid|invalid|slave|recovery_slave|task)_`,
	`[/_](finished|succeeded|failed|error|errors|killed|lost|dropped|gone|gone_by_operator|cancelled|terminated|preempted|taken_back)$`,
	`/(dropped_messages|http_cache_hits|allocation_runs|writes)$`,
	`^resource_provider_manager/events/`,
}, "|"))

func valueType(name string) prometheus.ValueType {
	if counterName.MatchString(name) && !strings.Contains(name, "/slowest_step_secs/") { // any event's name can follow that
		return prometheus.CounterValue
	}
	return prometheus.GaugeValue
}

// identifier replaces the characters that Prometheus doesn't allow in names.
func identifier(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, name)
}
