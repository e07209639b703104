// Package metrics describes a job scheduler to Prometheus. It computes most values from the stored state at each scrape, so a new leader
// reports what the old one did. The others are in a Tally. Of the scheduler, it imports only the packages job, certificate and store.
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

// bytesPerJob is about how much memory the series of a job or a volume take until a response is written.
const bytesPerJob = 12 << 10

// NewRegistry returns a registry with the metrics of the process, to which others can be added. They concern all teams.
func NewRegistry() *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}

// Team is a team at the time of a scrape.
type Team struct {
	Name  string
	State *job.State
	// Problem is why the leader can't launch or kill the team's tasks, or "".
	Problem string
	// Tally can be nil. Only what it says about the jobs in State is reported.
	Tally *Tally
}

// Scrape is what one reader may see of a scheduler at one moment.
type Scrape struct {
	Now  time.Time
	Raft store.Status
	// Teams are reported only by the leader. Sums would otherwise count each job several times, and a follower can be far behind.
	Teams []Team
	// Certificates are reported for the routes of Teams.
	Certificates certificate.Stored
	// Shared has the metrics that concern all teams. It can be nil.
	Shared *prometheus.Registry
}

// Size returns about how many bytes of memory ServeHTTP takes.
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

// Describe sends nothing, because a Scrape is for one response.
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
		collectCertificates(ch, t, s.Certificates, s.Now)
	}
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
