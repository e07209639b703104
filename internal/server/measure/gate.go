package measure

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

var (
	gateSeats   = gateDesc("seats", "How many small requests of a class can run at a time.", "class")
	gateTaken   = gateDesc("seats_used", "Seats in use. It exceeds the seats while lent ones come back.", "class")
	gateBytes   = gateDesc("bytes", "Memory that requests and unread responses hold.")
	gateOpen    = gateDesc("open_requests", "Requests that run or wait, including streams.")
	gateWaiting = gateDesc("waiting", "Requests that wait right now.", "class", "principal")
	gateWaits   = gateDesc("waits_total", "Waits that have ended. A long response waits again for each piece.", "class", "principal")
	gateWaited  = gateDesc("wait_seconds_total", "Time that those waits have taken.", "class", "principal")
	gateRefused = gateDesc("refused_total", "Requests refused or shed. The reason is too_large, timeout, memory or open.", "class", "principal", "reason")
)

func gateDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("mezzo_admission_"+name, help, labels, nil)
}

// Gate passes the state of an admission gate to Prometheus.
type Gate struct {
	Stats admit.Stats
	// Named reports whether the scraper may see a principal's name. Hidden principals are counted under admit.Others.
	Named func(principal string) bool
}

// Whole returns a collector that reads the gate on each scrape. Use it only for scrapers that may see all principals' names.
func Whole(g *admit.Gate) prometheus.Collector { return whole{g} }

type whole struct{ gate *admit.Gate }

// Describe sends nothing, like Gate.Describe.
func (whole) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (w whole) Collect(ch chan<- prometheus.Metric) {
	Gate{Stats: w.gate.Stats(), Named: func(string) bool { return true }}.Collect(ch)
}

// Describe sends nothing, so Prometheus treats the Gate as an unchecked collector. That's enough, because a Gate serves only one scrape.
func (Gate) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (g Gate) Collect(ch chan<- prometheus.Metric) {
	send := func(desc *prometheus.Desc, kind prometheus.ValueType, value float64, labels ...string) {
		if m, err := prometheus.NewConstMetric(desc, kind, value, labels...); err == nil { // fails if a principal's name isn't UTF-8
			ch <- m
		}
	}
	send(gateBytes, prometheus.GaugeValue, float64(g.Stats.Bytes))
	send(gateOpen, prometheus.GaugeValue, float64(g.Stats.Open))
	for c, seats := range g.Stats.Seats {
		send(gateSeats, prometheus.GaugeValue, float64(seats), admit.Class(c).String())
		send(gateTaken, prometheus.GaugeValue, float64(g.Stats.Taken[c]), admit.Class(c).String())
	}
	for who, count := range g.counts() {
		class := who.Class.String()
		send(gateWaiting, prometheus.GaugeValue, float64(count.Waiting), class, who.Principal)
		send(gateWaits, prometheus.CounterValue, float64(count.Waits), class, who.Principal)
		send(gateWaited, prometheus.CounterValue, count.Waited.Seconds(), class, who.Principal)
		for reason, n := range count.Refused {
			send(gateRefused, prometheus.CounterValue, float64(n), class, who.Principal, reason)
		}
	}
}

// counts merges the counts of hidden principals into admit.Others. Every class gets an entry for admit.Others, so that
// all metrics exist from the start.
func (g Gate) counts() map[admit.Who]*admit.Count {
	all := map[admit.Who]*admit.Count{}
	for c := range g.Stats.Seats {
		all[admit.Who{Class: admit.Class(c), Principal: admit.Others}] = &admit.Count{Refused: map[string]int{"timeout": 0}}
	}
	for who, count := range g.Stats.Counts {
		if who.Principal != admit.Others && g.Named(who.Principal) {
			all[who] = &count
			continue
		}
		sum := all[admit.Who{Class: who.Class, Principal: admit.Others}]
		sum.Waiting, sum.Waits, sum.Waited = sum.Waiting+count.Waiting, sum.Waits+count.Waits, sum.Waited+count.Waited
		for reason, n := range count.Refused {
			sum.Refused[reason] += n
		}
	}
	return all
}
