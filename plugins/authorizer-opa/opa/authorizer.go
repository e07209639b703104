package opa

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/bundles"
	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/decisionlog"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Config is the plugin's config {} block.
type Config struct {
	Policies string `config:"policies" doc:"Directory with .rego policies and .json or .yaml data files, or a single .rego file. It's loaded again when a file changes. Set this or bundle."`
	Package  string `config:"package" default:"mezzo.authz" doc:"The Rego package that defines allow, deny and reason."`

	ShadowPolicies string `config:"shadow_policies" doc:"Directory or file with policies to try out. They decide nothing: they run in a process of their own, with one core and 512 MiB at most, and their differences go to the log and, for the master, to the web UI. They're loaded again when a file changes. Launch decisions aren't cached while this is set."`

	Bundle      *bundles.Config     `config:"bundle" doc:"Takes the policies from a signed OPA bundle."`
	DecisionLog *decisionlog.Config `config:"decision_log" doc:"Records every decision."`
}

// cacheTime is how long the host can cache the answers of a deterministic policy.
const cacheTime = 5 * time.Minute

// Authorizer implements authorizer.Authorizer and authorizer.PolicyTools.
type Authorizer struct {
	config  Config
	log     *slog.Logger
	current atomic.Pointer[policy]
	stop    context.CancelFunc
	done    chan struct{}
	// newest reads and compiles the newest version of the policies.
	newest    func(context.Context) (*policy, error)
	decisions *decisionlog.Log
	shadow    *shadow
	replaying atomic.Pointer[comparer]

	mu sync.Mutex
	// problem is why the newest version of the files isn't active.
	problem string
	// changed is closed and replaced when the policy or the problem changes.
	changed chan struct{}
}

// New compiles the policies and looks for changes until Close is called. If only the tools are needed, it does neither,
// because they load the policies themselves.
func New(ctx context.Context, h sdk.Host, c Config) (_ *Authorizer, err error) {
	if c.Policies != "" {
		if c.Policies, err = filepath.Abs(c.Policies); err != nil {
			return nil, sdk.ConfigError(err, "policies")
		}
	}
	a := &Authorizer{config: c, log: h.Logger, done: make(chan struct{}), changed: make(chan struct{})}
	start, source := a.startFiles, "policies"
	switch {
	case h.ToolsOnly:
		a.stop = sync.OnceFunc(func() { close(a.done) })
		return a, nil
	case (c.Policies == "") == (c.Bundle == nil):
		return nil, sdk.ConfigError(errors.New("set either policies or a bundle block"), source)
	case c.Bundle != nil:
		start, source = a.startBundle, "bundle"
	}
	if a.decisions, err = decisionlog.New(c.DecisionLog, h); err != nil {
		return nil, err
	}
	follow, err := start(ctx, h)
	if err != nil {
		_ = a.decisions.Close() // it's empty
		return nil, err
	}
	p := a.current.Load()
	for _, w := range p.warnings() {
		h.Warn(errors.New(w), source)
	}
	a.log.Info("policies loaded", "policies", cmp.Or(c.Policies, source), "revision", p.revision)
	following, stop := context.WithCancel(context.Background())
	a.stop, a.shadow = stop, startShadow(c, h)
	go func() {
		defer close(a.done)
		follow(following)
	}()
	return a, nil
}

// startFiles activates the policies in the files. The function that it returns watches them.
func (a *Authorizer) startFiles(ctx context.Context, _ sdk.Host) (follow func(context.Context), _ error) {
	a.newest = func(ctx context.Context) (*policy, error) {
		return load(ctx, []string{a.config.Policies}, a.config.Package, time.Now())
	}
	p, err := a.newest(ctx)
	if err != nil {
		return nil, sdk.ConfigError(err, "policies")
	}
	a.current.Store(p)
	w, err := newWatcher(a.config.Policies)
	if err != nil {
		return nil, sdk.ConfigError(err, "policies")
	}
	return func(ctx context.Context) {
		defer w.close()
		w.run(ctx, a.reload)
	}, nil
}

// Close stops looking for changes, and completes the decision log.
func (a *Authorizer) Close() error {
	a.stop()
	<-a.done
	a.shadow.close()
	return a.decisions.Close()
}

// reload activates the newest version of the policies if it compiles.
func (a *Authorizer) reload(ctx context.Context) {
	p, err := a.newest(ctx)
	switch {
	case err != nil && ctx.Err() != nil:
		return
	case err != nil:
		if a.setProblem(err.Error()) {
			a.log.Error("new policies rejected; still using the previous ones", "error", err, "revision", a.current.Load().revision)
		}
	case p.revision == a.current.Load().revision:
		a.setProblem("")
	default:
		a.current.Store(p)
		a.replaceProblem("")
		for _, w := range p.warnings() {
			a.log.Warn("warning about the policies", "warning", w)
		}
		a.log.Info("policies reloaded", "revision", p.revision)
	}
}

// setProblem records the problem and reports whether it has changed.
func (a *Authorizer) setProblem(problem string) bool {
	a.mu.Lock()
	same := a.problem == problem
	a.mu.Unlock()
	if !same {
		a.replaceProblem(problem)
	}
	return !same
}

func (a *Authorizer) replaceProblem(problem string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.problem = problem
	close(a.changed)
	a.changed = make(chan struct{})
}

// Revisions implements authorizer.Authorizer.
func (a *Authorizer) Revisions(ctx context.Context, _ authorizer.RevisionsRequest, emit func(authorizer.Revision) error) error {
	if _, err := a.active(); err != nil {
		return err
	}
	for {
		a.mu.Lock()
		p, problem, changed := a.current.Load(), a.problem, a.changed
		a.mu.Unlock()
		logProblem, logChanged := a.decisions.Problem()
		if err := emit(authorizer.Revision{ID: p.revision, Loaded: p.loaded, Problem: problem, LogProblem: logProblem}); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-logChanged:
		case <-ctx.Done():
			return ctx.Err()
		case <-a.done:
			return errors.New("authorizer closed")
		}
	}
}

// Authorize implements authorizer.Authorizer.
func (a *Authorizer) Authorize(ctx context.Context, r authorizer.Request) (authorizer.Answer, error) {
	p, err := a.active()
	if err != nil {
		return authorizer.Answer{}, err
	}
	answer, objects, err := p.answer(ctx, r)
	r.Objects = objects
	a.decisions.Decided(r, answer)
	if err == nil {
		a.shadow.follow(shadowed{by: p, request: r, decisions: answer.Decisions})
	}
	if r.Action == authorizer.RunTask && a.decisions == nil && a.shadow == nil { // they would miss the decisions that the host repeats
		answer.DependsOn = p.launchFields
	}
	return answer, err
}

// active returns the policy that makes decisions. There is none if the plugin was started only for its
// tools.
func (a *Authorizer) active() (*policy, error) {
	if p := a.current.Load(); p != nil {
		return p, nil
	}
	return nil, sdk.Errorf(sdk.FailedPrecondition, "the plugin was started only for its tools and can't make decisions")
}

func (p *policy) validUntil() time.Time {
	if !p.deterministic {
		return time.Time{}
	}
	return time.Now().Add(cacheTime)
}
