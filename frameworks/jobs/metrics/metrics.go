// Package metrics exports a job scheduler's Prometheus metrics. Most are computed from the stored state at each scrape, so they survive
// a leader change. The rest are kept in a Tally. Of the scheduler's packages, this one imports only job, certificate, frontdoor and store.
package metrics

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/certificate"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/server/measure"
)

// bytesPerJob estimates how much memory a scrape needs for each job or volume while it writes the response.
const bytesPerJob = 12 << 10

// NewRegistry returns a registry for scheduler-wide metrics. It starts with the Go runtime and process metrics.
func NewRegistry() *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}

// Team is a snapshot of a team at the time of a scrape.
type Team struct {
	Name  string
	State *job.State
	// Problem is why the leader can't launch or kill the team's tasks, or "".
	Problem string
	// Tally can be nil. A scrape reports the tally's data only for the jobs in State.
	Tally *Tally
}

// Scrape is a snapshot of a scheduler's metrics, limited to what one reader may see.
type Scrape struct {
	Now  time.Time
	Raft store.Status
	// Teams are reported only by the leader. Otherwise, a sum would count each job once per scheduler, and include followers' stale data.
	Teams []Team
	// Certificates holds the stored certificates. A scrape reports only those for the routes in Teams.
	Certificates certificate.Stored
	// Shared holds the scheduler-wide metrics. It can be nil.
	Shared *prometheus.Registry
}

// Size estimates how many bytes of memory ServeHTTP uses.
func (s Scrape) Size() (size int64) {
	if !s.Raft.Leads {
		return 0
	}
	for _, t := range s.Teams {
		size += bytesPerJob * int64(len(t.State.Jobs())+len(t.State.Volumes))
	}
	return size
}

// ServeHTTP writes the metrics in the format that the client asks for.
func (s Scrape) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	own := prometheus.NewRegistry()
	own.MustRegister(s)
	all := prometheus.Gatherers{own}
	if s.Shared != nil {
		all = append(all, s.Shared)
	}
	measure.Handler(all).ServeHTTP(w, r)
}

// Describe implements prometheus.Collector. It sends nothing, because a Scrape is used for only one response.
func (Scrape) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (s Scrape) Collect(ch chan<- prometheus.Metric) {
	leader.send(ch, oneIf(s.Raft.Leads))
	hasLeader.send(ch, oneIf(s.Raft.HasLeader))
	raftTerm.send(ch, float64(s.Raft.Term))
	raftApplied.send(ch, float64(s.Raft.Applied))
	raftVoters.send(ch, float64(s.Raft.Voters))
	if !s.Raft.Leads {
		return
	}
	for _, t := range s.Teams {
		collectTeam(ch, t, s.Now)
		collectJobs(ch, t, s.Now)
		collectBackups(ch, t, s.Now)
		collectFullness(ch, t)
		collectCertificates(ch, t, s.Certificates, s.Now)
	}
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
