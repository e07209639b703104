package plugin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/process"
)

// Mode is what Start does if a plugin doesn't start.
type Mode uint8

const (
	// Strict stops all plugins and returns an error.
	Strict Mode = iota
	// Degraded continues and keeps trying to start the plugin. It's for daemons that have something to recover.
	Degraded
)

// Host holds the plugins of a daemon. Its methods are safe for concurrent use.
type Host struct {
	options Options

	mu      sync.Mutex
	plugins []*Plugin
	cancel  context.CancelFunc // nil before Start
	stopped bool
	release func() // removes and unlocks the runtime folder
}

// New returns a host without plugins. Call Start to add them.
func New(o Options) *Host { return &Host{options: o.withDefaults()} }

// Start starts all plugins at the same time and monitors them until Stop is called. In Strict mode, or if ctx ends, it
// stops them again and returns all errors. Start may be called only once.
func (h *Host) Start(ctx context.Context, specs []Spec, mode Mode) (err error) {
	if err := h.addPlugins(specs); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			h.abandon()
		}
	}()
	if err := h.claimRuntimeDir(); err != nil {
		return err
	}
	for _, s := range specs {
		// Claim them in order, so that each plugin gets the same ID every time. Any error comes up again when the plugin starts.
		_, _ = h.options.users.claim(h.options, s)
	}
	errs := make([]error, len(h.plugins))
	var started sync.WaitGroup
	for i, p := range h.plugins {
		started.Go(func() { errs[i] = p.start(ctx) })
	}
	started.Wait()
	var fatal []error
	for i, s := range specs {
		if errs[i] != nil && (mode == Strict && !s.BuiltIn || ctx.Err() != nil) {
			fatal = append(fatal, fmt.Errorf("%s: %w", s, errs[i]))
		}
	}
	if err := errors.Join(fatal...); err != nil {
		return err
	}
	for i, p := range h.plugins {
		if errs[i] != nil {
			p.ended(errs[i])
		} else {
			p.tidy()
		}
	}
	watch, cancel := context.WithCancel(context.Background())
	h.mu.Lock()
	h.cancel = cancel
	h.mu.Unlock()
	for _, p := range h.plugins {
		go p.supervise(watch)
	}
	return nil
}

// addPlugins creates the plugins without starting them.
func (h *Host) addPlugins(specs []Spec) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.plugins != nil || h.stopped {
		return errors.New("start plugins: the host was started before")
	}
	h.plugins = make([]*Plugin, 0, len(specs))
	seen := map[string]bool{}
	for i, s := range specs {
		if seen[s.String()] {
			h.plugins = nil
			return fmt.Errorf("%s is configured twice", s)
		}
		seen[s.String()] = true
		s, err := h.options.rolledOut(s)
		if err != nil {
			h.plugins = nil
			return err
		}
		h.plugins = append(h.plugins, newPlugin(h.options, s, uint64(i)))
	}
	return nil
}

// abandon stops the plugins that a failed Start has started.
func (h *Host) abandon() {
	var stopped sync.WaitGroup
	for _, p := range h.all() {
		stopped.Go(p.halt)
	}
	stopped.Wait()
	h.releaseRuntimeDir()
}

func (h *Host) all() []*Plugin {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.plugins
}

// Plugin returns the plugin with this kind and name, or ErrNoPlugin.
func (h *Host) Plugin(kind, name string) (*Plugin, error) {
	for _, p := range h.all() {
		if s := p.Spec(); s.Kind == kind && s.Name == name {
			return p, nil
		}
	}
	return nil, fmt.Errorf("%s %q: %w", kind, name, ErrNoPlugin)
}

// Of returns the plugins of a kind, in the order in which Start got them.
func (h *Host) Of(kind string) []*Plugin {
	var of []*Plugin
	for _, p := range h.all() {
		if p.Spec().Kind == kind {
			of = append(of, p)
		}
	}
	return of
}

// BuiltIn returns the specifications of the plugins of some kinds that no configuration has; see Spec.BuiltIn.
func (h *Host) BuiltIn(kinds ...string) (specs []Spec) {
	for _, p := range h.all() {
		if s := p.Spec(); s.BuiltIn && slices.Contains(kinds, s.Kind) {
			specs = append(specs, s)
		}
	}
	return specs
}

// RunsAs reports whether a plugin is configured to run as the user with this ID.
func (h *Host) RunsAs(uid int) bool {
	return slices.ContainsFunc(h.all(), func(p *Plugin) bool {
		id, err := process.UserID(p.Spec().User)
		return err == nil && id == uid
	})
}

// Reload starts a new process for the plugin with the kind and name of s, as s says, and replaces the current process.
// If that fails, the current process keeps running, undisturbed. A plugin that is down is started immediately.
func (h *Host) Reload(ctx context.Context, s Spec) error {
	p, err := h.Plugin(s.Kind, s.Name)
	if err != nil {
		return err
	}
	p.changing.Lock()
	defer p.changing.Unlock()
	if s, err = h.options.rolledOut(s); err == nil {
		err = p.change(ctx, s)
	}
	switch {
	case err == nil:
		p.tidy()
	case ctx.Err() == nil:
		p.setRefused(err)
	}
	return err
}

// change has the supervisor replace the process. The caller must hold p.changing.
func (p *Plugin) change(ctx context.Context, s Spec) error {
	if _, err := p.options.fetch(ctx, s); err != nil { // the supervisor mustn't wait for a download
		return fmt.Errorf("%s: %w", s, err)
	}
	o := reload{ctx: ctx, spec: s, reply: make(chan error, 1)}
	select {
	case p.reloads <- o:
	case <-p.done:
		return fmt.Errorf("%s: %w", s, errStopped)
	case <-ctx.Done():
		return fmt.Errorf("%s: reload: %w", s, ctx.Err())
	}
	return <-o.reply
}

// Stop stops all plugins and returns when all their processes have ended. It asks each plugin first and then kills it.
// Each step has its own time limit.
func (h *Host) Stop() {
	h.mu.Lock()
	cancel := h.cancel
	h.cancel, h.stopped = nil, true
	h.mu.Unlock()
	if cancel == nil {
		return
	}
	cancel()
	for _, p := range h.all() {
		<-p.done
	}
	h.releaseRuntimeDir()
}
