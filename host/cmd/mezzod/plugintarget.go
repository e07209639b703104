package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/trial"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// changeTimeout is how long an agent may take to download and start a version.
const changeTimeout = 10 * time.Minute

// target is an agent in a rollout.
type target struct {
	rollout *pluginRollout
	agent   *fleet.Plugins
	// before is the plugin's status before the rollout. watch is nil until it's the agent's turn.
	before plugin.Status
	watch  *trial.Watch
	// version is the version that the agent last reported. If the agent didn't answer a request to change its version,
	// the perhaps field holds the requested version, which the agent may or may not be running.
	version, perhaps string
	unhealthy        bool
}

// status returns the plugin's status on the agent. On success, the Release field is never nil.
func (t *target) status(ctx context.Context) (plugin.Status, error) {
	var all []plugin.Status
	if err := fleet.ListPlugins(ctx, t.rollout.client, &client.Agent{ID: t.agent.ID}, "", &all); err != nil {
		return plugin.Status{}, err
	}
	p, _ := trial.Among(all, t.rollout.kind, t.rollout.name)
	if p.Release == nil {
		return p, errors.New("it no longer has the plugin from a source")
	}
	return p, nil
}

func (t *target) beginWatch(ctx context.Context) {
	t.watch = trial.NewWatch(ctx, t.rollout.client, []fleet.DaemonStatus{{Kind: fleet.AgentKind, AgentID: t.agent.ID}})
	t.watch.Subject = t.before
}

func (t *target) rehearse(ctx context.Context) trial.Result {
	if t.rollout.pace.NoTrial {
		return trial.Result{Outcome: trial.NotTried}
	}
	result := t.watch.Rehearse(ctx)
	if result.Outcome != trial.Passed && ctx.Err() == nil {
		t.rollout.untried.Do(func() { t.rollout.say("The trial container doesn't run on %s: %s", t.agent.Name, result.Reason) })
	}
	return result
}

func (t *target) failTrial(result trial.Result) error {
	t.unhealthy = true
	return fmt.Errorf("%s: the trial container has failed: %s", t.agent.Name, result.Reason)
}

// upgrade changes the version. If the trial container has passed before that, it must pass afterward. Only an agent that
// isn't a canary may have filled up meanwhile.
func (t *target) upgrade(ctx context.Context, version string, isCanary bool) error {
	t.beginWatch(ctx)
	rehearsal := t.rehearse(ctx)
	if err := t.change(ctx, version, plugin.Rollout); err != nil {
		return err
	}
	if err := t.check(ctx, true); err != nil || rehearsal.Outcome != trial.Passed {
		return err
	}
	result := t.watch.TryContainer(ctx)
	if result.Outcome == trial.Failed || result.Crowded && isCanary {
		return t.failTrial(result)
	}
	if result.Outcome == trial.NotTried && ctx.Err() == nil {
		t.rollout.say("The trial container wasn't tried on %s: %s", t.agent.Name, result.Reason)
	}
	return ctx.Err()
}

// change makes the agent run a version. It returns when the new plugin has started and recovered.
func (t *target) change(ctx context.Context, version string, why plugin.Reason) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	q := url.Values{"kind": {t.rollout.kind}, "name": {t.rollout.name}, "version": {version}, "reason": {string(why)}}
	err := t.rollout.client.PostJSON(ctx, &client.Agent{ID: t.agent.ID}, "/plugins/version?"+q.Encode(), new(plugin.Status))
	if err == nil {
		t.version, t.perhaps = version, ""
		return nil
	}
	if !rollout.IsFinal(err) && version != t.version {
		t.perhaps = version
	}
	return fmt.Errorf("%s: %w", t.agent.Name, err)
}

// persist retries call until it succeeds, the agent refuses it, or the operator's timeout expires.
func (t *target) persist(ctx context.Context, call func() error) error {
	pause := backoff.Backoff{First: 100 * time.Millisecond, Last: time.Second}
	for end := time.Now().Add(t.rollout.patience); ; {
		if err := call(); err == nil || rollout.IsFinal(err) || time.Now().After(end) || pause.Wait(ctx) != nil {
			return err
		}
	}
}

// check returns an error if a plugin is unhealthy. With mustAnswer, an agent that doesn't answer is an error, too.
func (t *target) check(ctx context.Context, mustAnswer bool) error {
	var now plugin.Status
	var trouble error
	ask := func() (err error) {
		if now, err = t.status(ctx); err != nil {
			return err
		}
		if trouble = t.watch.Check(ctx); errors.Is(trouble, trial.ErrNoAnswer) {
			return trouble
		}
		return nil
	}
	err := ask()
	if err != nil && !mustAnswer {
		return ctx.Err()
	}
	if err != nil {
		err = t.persist(ctx, ask)
	}
	if err != nil {
		return fmt.Errorf("%s has stopped answering: %w", t.agent.Name, err)
	}
	if now.Release.Version != t.version {
		t.version = now.Release.Version
		return fmt.Errorf("%s has changed to version %s meanwhile", t.agent.Name, t.version)
	}
	if trouble != nil {
		t.unhealthy = true
		return fmt.Errorf("%s: %w", t.agent.Name, trouble)
	}
	return nil
}

// wayBack returns the version to roll the agent back to after a failure, or "" to leave the agent alone.
func (t *target) wayBack() string {
	switch old := t.before.Release; {
	case t.version != old.Version || t.perhaps != "":
		return old.Version
	case t.unhealthy && old.RolledBackFrom == "":
		return old.Previous
	}
	return ""
}
