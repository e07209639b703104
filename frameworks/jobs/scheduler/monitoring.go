package scheduler

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/metrics"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// These values must match the monitoring package in the catalog.
const (
	prometheusPort    = "9090"
	metricsSecretFile = "/run/mezzo/metrics-secret" //nolint:gosec // only a path
	metricsCAFile     = "/run/mezzo/ca.pem"
)

const (
	// queryTime is the timeout for a Prometheus query. It's shorter than the master's timeout for requests to the scheduler.
	queryTime = 10 * time.Second
	// maxDay limits the size of Prometheus's response. A day of data takes about 100 kB, and 20 kB for each port with a route.
	maxDay = 2 << 20
)

// Monitoring gives all teams access to the Prometheus that `mezzo install monitoring` runs. It's safe for concurrent use.
type Monitoring struct {
	// Secret is the secret that the team.Metrics principal authenticates with.
	Secret string
	// Team returns the shared team named team.Monitoring, or nil.
	Team func() *Team

	// queries limits each team to one query at a time, so that no team can starve the other teams or Prometheus's alert rules.
	queries turn.Lines
}

// withMetricsLogin mounts the secret and the CA that the monitoring team's tasks need to read the daemons' metrics.
func (t *Team) withMetricsLogin(l placement.Launch, info *mesos.TaskInfo) *mesos.TaskInfo {
	if !t.readsMetrics(&l.Version.Spec) {
		return info
	}
	info.Container.Volumes = append(info.Container.Volumes, file(metricsSecretFile, secretValue([]byte(t.Monitoring.Secret))))
	if len(t.CA) > 0 {
		info.Container.Volumes = append(info.Container.Volumes, file(metricsCAFile, secretValue(t.CA)))
	}
	return info
}

func (t *Team) readsMetrics(s *job.Spec) bool {
	return t.Name == team.Monitoring && t.ID != "" && t.Monitoring != nil && s.Task.Image != ""
}

// LastDay queries Prometheus for a job's metrics from the last 24 hours. m can be nil.
func (m *Monitoring) LastDay(ctx context.Context, teamName, jobName string) (job.Day, error) {
	if m == nil {
		return job.Day{}, nil
	}
	own := m.Team()
	if own == nil {
		return job.Day{}, nil
	}
	state := own.State()
	if j := state.Job(job.MonitoringJob); j == nil || j.Stopped {
		return job.Day{}, nil
	}
	copies, _ := job.Split(state.Instances(job.MonitoringJob), (*job.Instance).Serving)
	if len(copies) == 0 {
		return job.Day{Monitored: true, Problem: "Prometheus isn't ready"}, nil
	}
	admit.From(ctx).Pause() // a slow Prometheus must not keep other reads waiting
	ctx, cancel := context.WithTimeout(ctx, queryTime)
	defer cancel()
	var day job.Day
	err := m.queries.Do(ctx, teamName, 1, func() (err error) {
		day, err = queryCopies(ctx, own.Masters, copies, teamName, jobName)
		return err
	})
	if err != nil { // only log the error: it can name an instance and a machine that the caller isn't allowed to see
		own.Log.Debug("cannot ask Prometheus", "error", err)
		return job.Day{Monitored: true, Problem: "Prometheus doesn't answer"}, nil
	}
	return day, nil
}

// queryCopies asks each Prometheus, and returns the answer that covers the most time. A copy lacks the times when it didn't run,
// and it counts as ready for a while after its machine has died.
func queryCopies(ctx context.Context, masters *leader.Client, copies []*job.Instance, teamName, jobName string) (job.Day, error) {
	var best job.Day
	var failures error
	for _, i := range copies {
		attempt, cancel := context.WithTimeout(ctx, queryTime/time.Duration(len(copies)))
		day, err := queryDay(attempt, masters, i, teamName, jobName)
		cancel()
		failures = errors.Join(failures, err)
		if !best.Monitored || len(day.Series["failures"]) > len(best.Series["failures"]) { // each job has this series
			best = day
		}
	}
	if !best.Monitored {
		return best, failures
	}
	return best, nil
}

func queryDay(ctx context.Context, masters *leader.Client, i *job.Instance, teamName, jobName string) (job.Day, error) {
	now := time.Now()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://prometheus"+metrics.DayQuery(teamName, jobName, now), nil)
	if err != nil {
		return job.Day{}, err
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		return dialPrometheus(ctx, masters, i)
	}}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return job.Day{}, err
	}
	defer response.Body.Close()
	return metrics.ReadDay(io.LimitReader(response.Body, maxDay), now)
}

// dialPrometheus connects through the master and the agent, as `mezzo forward` does, because Prometheus listens only on its
// container's loopback. The connection lasts until ctx ends.
func dialPrometheus(ctx context.Context, masters *leader.Client, i *job.Instance) (net.Conn, error) {
	container := i.Templated.Container
	if i.Templated.Parent != "" {
		container = i.Templated.Parent + "." + container
	}
	if container == "" {
		return nil, errors.New("its container is unknown, because its job has no template")
	}
	body, out := io.Pipe()
	context.AfterFunc(ctx, func() { _ = body.Close() })
	query := url.Values{"container": {container}, "port": {prometheusPort}}
	response, err := masters.Send(ctx, masters.Last(), leader.Request{
		Method: http.MethodPost, Path: "/agents/" + url.PathEscape(i.Agent) + "/forward?" + query.Encode(),
		Header: http.Header{"Content-Type": {"application/recordio"}}, Stream: body,
	})
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		_, err := leader.Read(response)
		return nil, errors.Join(errors.New(response.Status), err)
	}
	near, far := net.Pipe()
	go func() {
		defer response.Body.Close()
		defer far.Close()
		_ = recordio.Relay(ctx, far, response.Body, out, func() {}) // if the relay fails or ctx ends, the caller sees a closed connection
	}()
	return near, nil
}
