package allocator

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry/timing"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk"
	contract "github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/allocatorconv"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
)

// Master is the master as the driver sees it. The driver may call Propose, Rescind or TakeBack concurrently with the other
// methods. It never calls two of the others at the same time.
type Master interface {
	// Pause makes the master refuse proposals until Ready is called. Once it has returned, the master accepts no
	// proposal of an earlier generation, and the next snapshot includes everything accepted so far.
	Pause(ctx context.Context) error
	// Snapshot returns the current state of the cluster.
	Snapshot() contract.Snapshot
	// Ready makes the master accept the proposals of a new generation.
	Ready(ctx context.Context, generation uint64) error
	// Propose passes a batch of proposals to the master. It blocks while the master is too busy.
	Propose(ctx context.Context, generation uint64, batch []contract.Allocation) error
	// Rescind passes requests to rescind offers to the master. It blocks while the master is too busy.
	Rescind(ctx context.Context, generation uint64, batch []contract.Rescission) error
	// TakeBack passes notices to the master. It blocks while the master is too busy.
	TakeBack(ctx context.Context, generation uint64, batch []contract.Notice) error
}

// maxQueued is how many updates may wait for the plugin. If there are more, a snapshot is cheaper than sending them.
const maxQueued = 50_000

// Driver connects one allocator plugin to one master, across restarts of the plugin.
//
// Update and Answer never block. Call them in the order in which the master made its decisions.
type Driver struct {
	plugin  *plugin.Plugin
	master  Master
	logger  *slog.Logger
	queue   *queue
	filters filters
	conn    *plugin.Conn
	client  allocatorv1.AllocatorServiceClient
	reports allocatorv1.ReportServiceClient

	mu         sync.Mutex
	generation uint64 // the current one; 0 while the plugin isn't connected
	latest     uint64 // the last generation that was started
	stats      Stats
	progress   chan struct{} // closed and replaced when the plugin has considered more, and when a generation ends

	// A run lasts from when the update runSequence is sent until the plugin has considered it. runStart is zero between runs.
	runs        timing.Timer
	runStart    time.Time
	runSequence uint64

	watchInterval, stuckAfter time.Duration
}

// Stats describes the state of a driver.
type Stats struct {
	// Generation is the current generation of proposals. A generation starts with a snapshot. It's 0 while the plugin
	// isn't connected.
	Generation uint64 `json:"generation"`
	// Snapshots is how many snapshots the plugin was sent.
	Snapshots uint64 `json:"snapshots"`
	// Rounds is how often the plugin has reported progress.
	Rounds uint64 `json:"rounds"`
	// Queued is how many updates and batches of answers are waiting to be sent.
	Queued int `json:"queued"`
	// Sent is the sequence of the last update sent. Considered is that of the last update that the plugin says it has
	// considered.
	Sent       uint64 `json:"sent"`
	Considered uint64 `json:"considered"`
	// Unanswered is how many proposals the master hasn't answered yet.
	Unanswered int `json:"unanswered"`
	// Accepted is how many proposals of this generation the master has accepted. Refused is how many it has refused
	// since it last accepted one, and Refusal is the reason for the latest.
	Accepted uint64 `json:"accepted"`
	Refused  int    `json:"refused"`
	Refusal  string `json:"refusal,omitempty"`
}

// New returns a driver for a plugin of kind allocator. Call Run to connect it.
func New(p *plugin.Plugin, m Master, logger *slog.Logger) *Driver {
	return &Driver{
		plugin: p,
		master: m,
		logger: logger.With("kind", "allocator", "plugin", p.Spec().Name),
		queue:  newQueue(maxQueued),
		conn:   p.WaitingConn(),
		client: allocatorv1.NewAllocatorServiceClient(p.Conn()),

		reports:  allocatorv1.NewReportServiceClient(p.Conn()),
		progress: make(chan struct{}),

		watchInterval: watchInterval, stuckAfter: stuckAfter,
	}
}

// Update queues an update for the plugin. seq must grow with each call.
func (d *Driver) Update(seq uint64, u contract.Update) {
	d.filters.update(time.Now(), u)
	d.queue.update(seq, u)
}

// Filters returns about how many of a framework's declines are still in effect in a role.
func (d *Driver) Filters(framework, role string) int {
	return d.filters.count(time.Now(), framework, role)
}

// Waits returns how long updates have waited before they were sent to the plugin.
func (d *Driver) Waits() *timing.Timer { return &d.queue.waits }

// Answer queues the master's answers to proposals of a generation. Answers for an earlier generation are dropped.
func (d *Driver) Answer(generation uint64, answers []contract.Answer) {
	d.mu.Lock()
	present := generation == d.generation
	if present {
		d.stats.Unanswered -= len(answers)
		d.stats.count(answers)
	}
	d.mu.Unlock()
	if present {
		d.queue.answer(answers)
	}
}

func (s *Stats) count(answers []contract.Answer) {
	for _, a := range answers {
		if a.Accepted() {
			s.Accepted++
			s.Refused, s.Refusal = 0, ""
		} else {
			s.Refused, s.Refusal = s.Refused+1, a.Refused
		}
	}
}

// Stats returns the current state of the driver.
func (d *Driver) Stats() Stats {
	d.mu.Lock()
	defer d.mu.Unlock()
	stats := d.stats
	stats.Queued = d.queue.len()
	return stats
}

// Runs returns how long the plugin has taken to consider updates.
func (d *Driver) Runs() *timing.Timer { return &d.runs }

// Considered waits until the plugin has considered the update with a sequence, or ctx ends. While the plugin isn't
// connected, it returns at once.
func (d *Driver) Considered(ctx context.Context, sequence uint64) {
	for {
		d.mu.Lock()
		done, progress := d.generation == 0 || d.stats.Considered >= sequence, d.progress
		d.mu.Unlock()
		if done {
			return
		}
		select {
		case <-progress:
		case <-ctx.Done():
			return
		}
	}
}

// progressed wakes everybody in Considered. The caller must hold d.mu.
func (d *Driver) progressed() {
	close(d.progress)
	d.progress = make(chan struct{})
}

// Limits on an explanation.
const (
	maxReasons    = 10_000
	maxReasonText = 4 << 10
)

// Explain asks the plugin why a framework isn't offered more. Texts that are too long are cut off.
func (d *Driver) Explain(ctx context.Context, framework string) (contract.Explanation, error) {
	response, err := d.client.Explain(ctx, &allocatorv1.ExplainRequest{FrameworkId: framework})
	if err != nil {
		return contract.Explanation{}, d.plugin.Wrap(err)
	}
	if n := len(response.GetReasons()); n > maxReasons {
		return contract.Explanation{}, d.plugin.Bug("the explanation has %d reasons, more than %d", n, maxReasons)
	}
	for _, r := range response.GetReasons() {
		r.Text = display.Excerpt(r.GetText(), maxReasonText)
	}
	return allocatorconv.ExplanationFromProto(framework, response), nil
}

// Shares asks the plugin who waits, lends and borrows. If the plugin can't tell, the error's code is sdk.Unimplemented.
func (d *Driver) Shares(ctx context.Context) ([]contract.Share, error) {
	response, err := d.reports.Shares(ctx, &allocatorv1.SharesRequest{})
	return allocatorconv.SharesFromProto(response), d.plugin.Wrap(err)
}

// Usage asks the plugin what frameworks have used. If the plugin doesn't record that, the error's code is sdk.Unimplemented.
func (d *Driver) Usage(ctx context.Context, r contract.UsageRequest) (contract.Usage, error) {
	response, err := d.reports.Usage(ctx, allocatorconv.UsageRequestToProto(r))
	return allocatorconv.UsageFromProto(response), d.plugin.Wrap(err)
}

// Name returns the plugin's name in the configuration, which owns its shared documents.
func (d *Driver) Name() string { return d.plugin.Spec().Name }

// Run keeps the plugin connected until ctx ends or the master fails. It returns the context's or the master's error.
func (d *Driver) Run(ctx context.Context) error {
	defer d.queue.close()
	return plugin.Follow(ctx, func() (done bool, err error) {
		err = d.runStream(ctx)
		if failed, ok := errors.AsType[*masterError](err); ok {
			return true, failed.err
		}
		if ctx.Err() == nil {
			d.logger.Warn("allocator stream ended; reopening it", "error", d.plugin.Wrap(err).Error())
		}
		return false, nil
	})
}

// masterError is an error returned by the master. It ends Run.
type masterError struct{ err error }

func (e *masterError) Error() string { return e.err.Error() }

func asMasterError(err error) error {
	if err == nil {
		return nil
	}
	return &masterError{err}
}

// startGeneration sends the plugin a snapshot, which makes all earlier updates and proposals void. The plugin may still
// send proposals that it made before it saw the snapshot. They count as proposals of the new generation, and the plugin
// can handle the answers to them.
func (d *Driver) startGeneration(ctx context.Context, stream *allocatorconv.HostStream) error {
	if err := d.pause(ctx); err != nil {
		return err
	}
	d.queue.open()
	d.filters.clear()
	snapshot := d.master.Snapshot()
	d.queue.skipTo(snapshot.Sequence)
	d.mu.Lock()
	d.latest++
	d.generation = d.latest
	d.stats.Generation, d.stats.Unanswered = d.generation, 0
	d.stats.Snapshots++
	d.stats.Sent, d.stats.Considered = snapshot.Sequence, 0
	d.runStart, d.runSequence = time.Now(), snapshot.Sequence
	d.stats.Accepted, d.stats.Refused, d.stats.Refusal = 0, 0, ""
	generation := d.generation
	d.mu.Unlock()
	if err := d.master.Ready(ctx, generation); err != nil {
		return asMasterError(err)
	}
	return stream.SendSnapshot(snapshot)
}

func (d *Driver) pause(ctx context.Context) error {
	d.mu.Lock()
	d.generation, d.stats.Generation = 0, 0
	d.progressed()
	d.mu.Unlock()
	d.queue.close()
	return asMasterError(d.master.Pause(ctx))
}

// propose passes a checked batch to the master.
func (d *Driver) propose(ctx context.Context, batch []contract.Allocation) error {
	d.mu.Lock()
	generation := d.generation
	d.stats.Unanswered += len(batch)
	tooMany := d.stats.Unanswered > maxUnanswered
	d.mu.Unlock()
	switch {
	case generation == 0:
		return nil // between two generations all proposals are void
	case tooMany:
		return d.plugin.Bug("more than %d unanswered proposals", maxUnanswered)
	}
	return asMasterError(d.master.Propose(ctx, generation, batch))
}

var errRetry = sdk.Errorf(sdk.Unavailable, "the stream ended")
