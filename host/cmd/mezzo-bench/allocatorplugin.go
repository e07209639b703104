package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	pluginallocator "github.com/mezzo-cluster/mezzo/host/internal/plugin/allocator"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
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
