package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	pluginallocator "github.com/mezzo-cluster/mezzo/host/internal/plugin/allocator"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// pluginProcess is the allocator's process.
type pluginProcess struct {
	dir       string
	host      *plugin.Host
	log       *slog.Logger
	documents *replica.Replica
}

// newAllocatorProcess starts the plugin drf.
func newAllocatorProcess(ctx context.Context, bin string) (_ *pluginProcess, err error) {
	p := &pluginProcess{log: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	if p.dir, err = os.MkdirTemp("", "mezzo-bench-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			p.close()
		}
	}()
	spec, err := p.spec(bin)
	if err != nil {
		return nil, err
	}
	if p.documents, err = replica.Open(""); err != nil {
		return nil, err
	}
	p.host = plugin.New(plugin.Options{
		RuntimeDir: filepath.Join(p.dir, "run"), DataDir: filepath.Join(p.dir, "data"), Logger: p.log, Documents: p.documents,
	})
	return p, p.host.Start(ctx, []plugin.Spec{spec}, plugin.Strict)
}

// allocatorHCL has so short an allocation_interval that what is given back is offered again at once.
const allocatorHCL = `master {
  data_dir = %q
}
plugin "allocator" "drf" {
  config {
    allocation_interval = "1us"
  }
}
`

func (p *pluginProcess) spec(bin string) (plugin.Spec, error) {
	bin, err := filepath.Abs(bin)
	if err != nil {
		return plugin.Spec{}, err
	}
	file := filepath.Join(p.dir, "bench.hcl")
	text := fmt.Sprintf(allocatorHCL, p.dir)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return plugin.Spec{}, err
	}
	settings, err := config.Load(file)
	if err != nil {
		return plugin.Spec{}, err
	}
	first := settings.Plugins[0]
	return plugin.Spec{Kind: first.Kind, Name: first.Name, Binary: first.Path(bin), Config: first}, nil
}

// driver has the process work for a master, while it works for no other.
func (p *pluginProcess) driver(m pluginallocator.Master) *driver {
	return &driver{Driver: pluginallocator.New(p.host.Of("allocator")[0], m, p.log), ended: make(chan error, 1)}
}

func (p *pluginProcess) close() {
	if p.host != nil {
		p.host.Stop()
	}
	_ = os.RemoveAll(p.dir)
}

// driver is a plugin's driver that begins and ends as masters do.
type driver struct {
	*pluginallocator.Driver
	cancel context.CancelFunc
	ended  chan error
}

func (d *driver) begin(ctx context.Context) error {
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	d.cancel = cancel
	go func() { d.ended <- d.Run(running) }()
	return nil
}

func (d *driver) halt(context.Context) error {
	if d.cancel == nil {
		return nil
	}
	d.cancel()
	d.cancel = nil
	if err := <-d.ended; !errors.Is(err, context.Canceled) {
		return fmt.Errorf("end the driver: %w", err)
	}
	return nil
}

// pluginAllocator drives the allocator's process, and accepts what it proposes.
type pluginAllocator struct {
	driver *driver
	seq    uint64

	mu       sync.Mutex
	snapshot allocator.Snapshot
	accepted int
	more     chan struct{}
}

func newPluginAllocator(process *pluginProcess) *pluginAllocator {
	p := &pluginAllocator{more: make(chan struct{}, 1)}
	p.driver = process.driver(p)
	return p
}

func (p *pluginAllocator) begin(ctx context.Context, s allocator.Snapshot, proposals int) error {
	p.snapshot, p.seq = s, s.Sequence
	if err := p.driver.begin(ctx); err != nil {
		return err
	}
	return p.wait(ctx, proposals)
}

func (p *pluginAllocator) update(ctx context.Context, us []allocator.Update, proposals int) error {
	for _, u := range us {
		p.seq++
		p.driver.Update(p.seq, u)
	}
	return p.wait(ctx, proposals)
}

// wait waits until so many proposals have been accepted, and begins to count anew.
func (p *pluginAllocator) wait(ctx context.Context, proposals int) error {
	for {
		p.mu.Lock()
		n := p.accepted
		if n >= proposals {
			p.accepted = 0
		}
		p.mu.Unlock()
		if n >= proposals {
			return nil
		}
		select {
		case <-p.more:
		case <-ctx.Done():
			return fmt.Errorf("%d of %d allocations were proposed: %w", n, proposals, ctx.Err())
		}
	}
}

func (p *pluginAllocator) halt(ctx context.Context) error { return p.driver.halt(ctx) }

// Pause implements what the driver needs of a master.
func (p *pluginAllocator) Pause(context.Context) error { return nil }

// Snapshot implements what the driver needs of a master.
func (p *pluginAllocator) Snapshot() allocator.Snapshot { return p.snapshot }

// Ready implements what the driver needs of a master.
func (p *pluginAllocator) Ready(context.Context, uint64) error { return nil }

// Propose implements what the driver needs of a master: everything is accepted.
func (p *pluginAllocator) Propose(_ context.Context, generation uint64, proposed []allocator.Allocation) error {
	p.driver.Answer(generation, accept(proposed))
	p.mu.Lock()
	p.accepted += len(proposed)
	p.mu.Unlock()
	select {
	case p.more <- struct{}{}:
	default:
	}
	return nil
}

func accept(proposed []allocator.Allocation) []allocator.Answer {
	answers := make([]allocator.Answer, len(proposed))
	for i, a := range proposed {
		answers[i] = allocator.Answer{ID: a.ID, OfferID: fmt.Sprintf("bench-O%d", a.ID)}
	}
	return answers
}

// Rescind does nothing: in this benchmark, no offer is outstanding.
func (*pluginAllocator) Rescind(context.Context, uint64, []allocator.Rescission) error { return nil }

// TakeBack implements pluginallocator.Master.
func (*pluginAllocator) TakeBack(context.Context, uint64, []allocator.Notice) error { return nil }
