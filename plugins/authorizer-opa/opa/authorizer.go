package opa

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/bundles"
	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/decisionlog"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// Config is the plugin's config {} block.
type Config struct {
	Policies string `config:"policies" doc:"Directory with .rego policies and .json or .yaml data files, or a single .rego file. It's loaded again when a file changes. Set this, bundle or shared."`
	Shared   bool   `config:"shared" doc:"Uses the policies that 'mezzo policy push' stores in the masters, and adds the administrators and teams of 'mezzo team apply' to their data. If policies is set too, that folder applies until the first push. With a bundle, only the teams are shared."`
	Package  string `config:"package" default:"mezzo.authz" doc:"The Rego package that defines allow, deny and reason."`

	ShadowPolicies string `config:"shadow_policies" doc:"Directory or file with policies to try out. They decide nothing: they run in a process of their own, with one core and 512 MiB at most, and their differences go to the log and, for the master, to the web UI. They're loaded again when a file changes. Launch decisions aren't cached while this is set."`

	Bundle      *bundles.Config     `config:"bundle" doc:"Takes the policies from a signed OPA bundle."`
	DecisionLog *decisionlog.Config `config:"decision_log" doc:"Records every decision."`
}

// cacheTime is how long the host can cache the answers of a deterministic policy.
const cacheTime = 5 * time.Minute

// Authorizer implements authorizer.Authorizer and authorizer.PolicyTools.
type Authorizer struct {
	config Config
	// name is the plugin's name in the configuration, which owns its documents.
	name      string
	dataDir   string
	toolsOnly bool
	// unpacked is the folder in which the tools find the pushed policies, or nil.
	unpacked atomic.Pointer[string]
	log      *slog.Logger
	current  atomic.Pointer[policy]
	stop     context.CancelFunc
	done     chan struct{}
	// newest reads and compiles the newest version of the folder or the bundle.
	newest    func(context.Context) (*policy, error)
	decisions *decisionlog.Log
	shadow    *shadow
	replaying atomic.Pointer[comparer]
	updater   updater

	// switching is held while the active policy is chosen and compiled.
	switching sync.Mutex
	// local is the folder or the bundle. pushed is nil until shared policies have arrived.
	local  candidate
	pushed *candidate
	// documents is nil until the first update.
	documents document.Set
	// arrived is closed and replaced when the documents change.
	arrived chan struct{}
	// loggedTeams is the revision of the teams that the log has named last.
	loggedTeams string

	mu sync.Mutex
	// problem is why the newest version of the policies isn't active.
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
	a := &Authorizer{
		config: c, name: h.Instance, dataDir: h.DataDir, toolsOnly: h.ToolsOnly, log: h.Logger, done: make(chan struct{}), changed: make(chan struct{}),
	}
	a.updater.writer, a.arrived = h.Documents, make(chan struct{})
	start, source := a.startFiles, "policies"
	switch {
	case h.ToolsOnly:
		a.stop = sync.OnceFunc(func() { close(a.done) })
		return a, nil
	case c.Shared && h.Documents == nil:
		return nil, sdk.ConfigError(errors.New("this daemon has no shared documents for the plugin; upgrade the daemon, and don't name the plugin mezzo"), "shared")
	case c.Policies != "" && c.Bundle != nil, c.Policies == "" && c.Bundle == nil && !c.Shared:
		return nil, sdk.ConfigError(errors.New("set either policies or a bundle block, or set shared = true"), source)
	case c.Bundle != nil:
		start, source = a.startBundle, "bundle"
	case c.Policies == "":
		start = a.startWithoutPolicies
	}
	if a.decisions, err = decisionlog.New(c.DecisionLog, h); err != nil {
		return nil, err
	}
	follow, err := start(ctx, h)
	if err != nil {
		_ = a.decisions.Close() // it's empty
		return nil, err
	}
	a.announce(h, source)
	following, stop := context.WithCancel(context.Background())
	a.stop, a.shadow = stop, startShadow(c, h)
	go func() {
		defer close(a.done)
		follow(following)
	}()
	return a, nil
}

// announce shows the warnings about the folder or the bundle, and activates it. A shared authorizer waits for its documents instead.
func (a *Authorizer) announce(h sdk.Host, source string) {
	p := a.local.policy
	if p == nil {
		return
	}
	for _, w := range p.warnings() {
		h.Warn(errors.New(w), source)
	}
	if a.config.Shared {
		return
	}
	a.publish(p, errorText(a.local.problem))
	a.log.Info("policies loaded", "policies", cmp.Or(a.config.Policies, source), "revision", p.revision)
}

// startFiles loads the policies in the files. The function that it returns watches them.
func (a *Authorizer) startFiles(ctx context.Context, h sdk.Host) (follow func(context.Context), _ error) {
	a.newest = func(ctx context.Context) (*policy, error) {
		return load(ctx, []string{a.config.Policies}, a.config.Package, time.Now())
	}
	a.local.offer(a.newest(ctx))
	switch err := a.local.problem; {
	case err != nil && a.config.Shared: // pushed policies may have replaced the folder
		h.Warn(fmt.Errorf("%w; if the policies have been pushed, remove this setting", err), "policies")
	case err != nil:
		return nil, sdk.ConfigError(err, "policies")
	}
	w, err := newWatcher(a.config.Policies)
	if err != nil {
		return nil, sdk.ConfigError(err, "policies")
	}
	return func(ctx context.Context) {
		defer w.close()
		w.run(ctx, a.reload)
	}, nil
}

// startWithoutPolicies is for an authorizer that has only shared policies, which UpdateDocuments brings.
func (a *Authorizer) startWithoutPolicies(context.Context, sdk.Host) (follow func(context.Context), _ error) {
	a.local.problem = errNotPushed
	return func(ctx context.Context) { <-ctx.Done() }, nil
}

// Close stops looking for changes, and completes the decision log.
func (a *Authorizer) Close() error {
	a.UpdateRights(document.Rights{})
	a.updater.running.Wait()
	a.stop()
	<-a.done
	a.shadow.close()
	return a.decisions.Close()
}

// Revisions implements authorizer.Authorizer.
func (a *Authorizer) Revisions(ctx context.Context, _ authorizer.RevisionsRequest, emit func(authorizer.Revision) error) error {
	if a.toolsOnly {
		return errToolsOnly
	}
	for {
		a.mu.Lock()
		p, problem, changed := a.current.Load(), a.problem, a.changed
		a.mu.Unlock()
		logProblem, logChanged := a.decisions.Problem()
		r := authorizer.Revision{
			ID: authorizer.NoPolicy, Problem: problem, LogProblem: logProblem, SharedPolicies: a.config.takesPushes(), SharedTeams: a.config.Shared,
			Jobs: authorizer.JobsDenyOnly,
		}
		if p != nil {
			r.ID, r.Loaded, r.Jobs = p.revision, p.loaded, p.jobs
		}
		if err := emit(r); err != nil {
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

var errToolsOnly = sdk.Errorf(sdk.FailedPrecondition, "the plugin was started only for its tools and can't make decisions")

// active returns the policy that makes decisions. There is none if the plugin was started only for its
// tools, or if it waits for shared policies.
func (a *Authorizer) active() (*policy, error) {
	if p := a.current.Load(); p != nil {
		return p, nil
	}
	if a.toolsOnly {
		return nil, errToolsOnly
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return nil, sdk.Errorf(sdk.Unavailable, "%s", cmp.Or(a.problem, errNotPushed.Error()))
}

func (p *policy) validUntil() time.Time {
	if !p.deterministic {
		return time.Time{}
	}
	return time.Now().Add(cacheTime)
}
