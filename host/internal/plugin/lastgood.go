package plugin

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"sync/atomic"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/process"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// lastGood is the program and the configuration with which a plugin last became ready. It's lost when the host exits.
type lastGood struct {
	program *process.Kept
	config  []byte
	schema  *pluginv1.Block
}

// keptProgram holds on to a new process's executable until the process ends or Plugin.keep records the executable as the last good one.
type keptProgram struct{ atomic.Pointer[process.Kept] }

func (k *keptProgram) release() {
	if program := k.Swap(nil); program != nil {
		program.Release()
	}
}

// outdated reports whether starting the given spec would use a different program or configuration than the last good
// ones. Even an unchanged spec can give a different configuration, because the configuration can depend on files.
//
// Pass true for refused if the host has already rejected the program or configuration on disk. Only then does a missing
// program count as outdated. That way, an operator can disable a plugin by removing its program and killing its
// process, and the host won't fall back to the last good program.
func (g *lastGood) outdated(s Spec, refused bool) bool {
	err := g.program.CheckOriginal()
	if errors.Is(err, fs.ErrNotExist) {
		return refused
	}
	if err == nil && s.Config != nil {
		if config, err := s.Config.JSON(g.schema); err != nil || !bytes.Equal(config, g.config) {
			return true
		}
	}
	return err != nil
}

// start starts a plugin process. If the program or configuration on disk has changed and doesn't work, start falls back to the last
// good ones. The lifecycle must be in state Starting. After an error, the caller must call p.ended, unless the host is stopping.
func (p *Plugin) start(ctx context.Context) error {
	p.mu.Lock()
	spec, good, refused := p.spec, p.good, p.refused != nil
	p.mu.Unlock()
	if good == nil || !good.outdated(spec, refused) {
		return p.startAs(ctx, spec)
	}
	fallback := spec
	fallback.Binary, fallback.SHA256, fallback.good = good.program.Path, good.program.SHA256, good
	if refused && p.startAs(ctx, fallback) == nil {
		return nil
	}
	err := p.startAs(ctx, spec)
	if err != nil && (refused || p.startAs(ctx, fallback) != nil) {
		return err
	}
	p.setRefused(err)
	if err != nil {
		p.logger.Warn("plugin on disk refused; started the last good one", "error", err.Error())
	}
	return nil
}

// setRefused records why the program or the configuration on disk isn't in use. A nil error means that both are in use.
func (p *Plugin) setRefused(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refused = err
}

// keep records a ready process's program and configuration as the last good ones. Passing nil clears the record.
func (p *Plugin) keep(i *instance) {
	var next *lastGood
	if i != nil {
		if program := i.kept.Swap(nil); program != nil {
			next = &lastGood{program: program, config: i.config, schema: i.description.Schema}
		}
	}
	p.mu.Lock()
	old := p.good
	p.good = next
	p.mu.Unlock()
	if old != nil {
		old.program.Release()
	}
}

func (s Spec) openBinary() (*process.Binary, error) {
	if s.good == nil {
		return process.OpenBinary(s.Binary, s.SHA256)
	}
	return s.good.program.Open()
}

func (s Spec) configJSON(schema *pluginv1.Block) ([]byte, error) {
	switch {
	case s.good != nil:
		return s.good.config, nil
	case s.Config == nil:
		return []byte("{}"), nil
	}
	return s.Config.JSON(schema)
}
