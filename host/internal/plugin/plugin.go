package plugin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
)

// Plugin is one plugin of a host, across all its processes. Its methods are safe for concurrent use.
type Plugin struct {
	options Options
	logger  *slog.Logger
	route   *route
	metrics metrics
	reloads chan reload // requests for the supervisor
	done    chan struct{}
	// changing is held during a reload or a change of version, including its download.
	changing sync.Mutex

	mu          sync.Mutex
	spec        Spec
	machine     *lifecycle
	current     *instance    // nil while no process runs
	described   *Description // of the current process, or the last one
	lastErr     error        // why the last process ended or didn't start; kept when the next one runs
	problem     string       // something that the current process can't do, although it runs
	warning     string       // the same, if the daemon is healthy anyway
	good        *lastGood    // nil before the first process is ready
	refused     error        // why the program or the configuration on disk isn't in use
	onStart     RecoverFunc
	failedSince time.Time // zero unless the plugin keeps failing
	nextTry     time.Time // when to start it again
}

// RecoverFunc is called with each new process of a plugin and its description, after the process was configured and
// has its shared documents, and before it gets any other call. If it returns an error, the process isn't used.
type RecoverFunc func(ctx context.Context, conn grpc.ClientConnInterface, d *Description) error

// reload asks the supervisor to replace the process.
type reload struct {
	ctx   context.Context
	spec  Spec
	reply chan error
}

func newPlugin(o Options, s Spec, seed uint64) *Plugin {
	return &Plugin{
		options: o,
		logger:  o.Logger.With("kind", s.Kind, "plugin", s.Name),
		route:   newRoute(),
		reloads: make(chan reload),
		done:    make(chan struct{}),
		spec:    s,
		machine: newLifecycle(rand.New(rand.NewPCG(o.Seed, seed))),
	}
}

// String returns the plugin's name for error messages: `allocator "drf"`.
func (p *Plugin) String() string { return p.Spec().String() }

// Spec returns the specification that the plugin currently runs with.
func (p *Plugin) Spec() Spec {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.spec
}

// Description returns the description of the current process, or of the last one, or nil if there was none. Callers
// must not change it.
func (p *Plugin) Description() *Description {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.described
}

// OnStart sets a function to call with each process that is started from now on. It isn't called for the current
// process.
func (p *Plugin) OnStart(f RecoverFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.onStart = f
}

// Report sets a problem of a running plugin, such as rejected policies. Health reports and lists show it until it's
// cleared with an empty text or the process ends.
func (p *Plugin) Report(problem string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current != nil {
		p.problem = problem
	}
}

// Warn is like Report, for something that doesn't affect the daemon's health. Only lists show it.
func (p *Plugin) Warn(warning string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.warning = warning
}

// startAs is one attempt of start.
func (p *Plugin) startAs(ctx context.Context, spec Spec) error {
	i, err := newInstance(ctx, p.options, spec, newOutput(p.logger))
	if err == nil {
		if err = p.prepare(ctx, i); err != nil {
			i.endStreams()
			i.stop(p.options)
		}
	}
	if err != nil {
		return err
	}
	p.install(i, eventStarted)
	return nil
}

// prepare gives a configured process its shared documents, and calls the function from OnStart.
func (p *Plugin) prepare(ctx context.Context, i *instance) error {
	if err := i.documents.catchUp(ctx); err != nil {
		return err
	}
	p.mu.Lock()
	f := p.onStart
	p.mu.Unlock()
	if f == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.options.StartTimeout)
	defer cancel()
	if err := f(ctx, i.conn, &i.description); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	return i.documents.catchUp(ctx) // recovery can take a while
}

// install makes a configured process the current one.
func (p *Plugin) install(i *instance, event lifeEvent) {
	p.keep(i)
	p.mu.Lock()
	p.current, p.described, p.problem, p.failedSince = i, &i.description, "", time.Time{}
	p.warning = ""
	p.machine.Step(time.Now(), event)
	p.mu.Unlock()
	p.route.set(i)
	p.options.sharing.announce()
	if i.documents != nil {
		go p.share(i)
	}
	go func() {
		// Stop sending calls to a dead process immediately: the supervisor may be busy.
		<-i.exited()
		p.route.drop(i)
		i.endStreams()
	}()
	p.logger.Info("plugin is ready", "version", i.description.Version, "pid", i.process.Load().PID(), "binary", i.binary)
}

// ended records that no process runs, and returns what to do next.
func (p *Plugin) ended(err error) lifeAction {
	p.mu.Lock()
	p.current, p.lastErr, p.problem = nil, err, ""
	action := p.machine.Step(time.Now(), eventEnded)
	if action.Alarm {
		p.failedSince = time.Now()
	}
	state := p.machine.State()
	p.mu.Unlock()
	if state == report.Stopping {
		return action
	}
	p.logger.Warn("plugin is down", "state", string(state), "error", err.Error(), "retry_in", action.Wait.Round(time.Millisecond).String())
	if action.Alarm {
		p.logger.Error("plugin keeps failing", "error", err.Error())
	}
	p.mu.Lock()
	p.nextTry = time.Now().Add(action.Wait)
	p.mu.Unlock()
	return action
}

var errStopped = errors.New("the host is stopping")
