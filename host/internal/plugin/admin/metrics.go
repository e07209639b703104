package admin

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
)

// pluginCollector collects the plugins' metrics for Prometheus.
type pluginCollector struct {
	host                                *plugin.Host
	up, restarts, memory, bugs, calls   *prometheus.Desc
	callErrors, callSeconds, callLatest *prometheus.Desc
}

// NewCollector returns the metrics of a host's plugins.
func NewCollector(h *plugin.Host) prometheus.Collector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("mezzo_plugin_"+name, help, append([]string{"kind", "plugin"}, labels...), nil)
	}
	return &pluginCollector{
		host:        h,
		up:          desc("up", "1 if the plugin is ready, 0 otherwise."),
		restarts:    desc("restarts_total", "Restarts of the plugin's process."),
		memory:      desc("resident_memory_bytes", "Resident memory of the plugin's process."),
		bugs:        desc("contract_violations_total", "Responses of the plugin that violate its contract."),
		calls:       desc("calls_total", "Calls to the plugin, by method.", "method"),
		callErrors:  desc("call_errors_total", "Calls to the plugin that failed, by method.", "method"),
		callSeconds: desc("call_seconds_total", "Time spent in calls to the plugin, by method.", "method"),
		callLatest:  desc("call_seconds", "Duration of calls to the plugin, by method and quantile.", "method"),
	}
}

// Describe sends nothing, because the plugins can change.
func (c *pluginCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *pluginCollector) Collect(ch chan<- prometheus.Metric) {
	for _, p := range c.host.List() {
		up := 0.0
		if p.State == report.Ready {
			up = 1
		}
		gauge := func(d *prometheus.Desc, v float64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, append([]string{p.Kind, p.Name}, labels...)...)
		}
		count := func(d *prometheus.Desc, v float64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, v, append([]string{p.Kind, p.Name}, labels...)...)
		}
		gauge(c.up, up)
		count(c.restarts, float64(p.Restarts))
		gauge(c.memory, float64(p.Memory))
		count(c.bugs, float64(p.Bugs))
		for _, r := range p.RPCs {
			count(c.calls, float64(r.Count), r.Method)
			count(c.callErrors, float64(r.Errors), r.Method)
			count(c.callSeconds, r.Total.Seconds(), r.Method)
			quantiles := map[float64]float64{0.5: r.P50.Seconds(), 0.99: r.P99.Seconds()}
			ch <- prometheus.MustNewConstSummary(c.callLatest, r.Count, r.Total.Seconds(), quantiles, p.Kind, p.Name, r.Method)
		}
	}
}
