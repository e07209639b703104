package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// changeTimeout is how long an agent may take to download and start a version.
	changeTimeout = 10 * time.Minute
	// failedCalls is how many times one plugin method must fail, with no successful call, before the version counts as unhealthy.
	failedCalls = 3
)

// target is an agent in a rollout.
type target struct {
	rollout *rollout
	agent   *fleet.Plugins
	// The before field is the plugin's status before the rollout. The since field is the baseline for health checks.
	before, since plugin.Status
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
	p, _ := t.rollout.among(all)
	if p.Release == nil {
		return p, errors.New("it no longer has the plugin from a source")
	}
	return p, nil
}

// change makes the agent run a version. It returns when the new plugin has started and recovered.
func (t *target) change(ctx context.Context, version string, why plugin.Reason) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	q := url.Values{"kind": {t.rollout.kind}, "name": {t.rollout.name}, "version": {version}, "reason": {string(why)}}
	var now plugin.Status
	err := t.rollout.client.PostJSON(ctx, &client.Agent{ID: t.agent.ID}, "/plugins/version?"+q.Encode(), &now)
	if err == nil {
		t.since, t.version, t.perhaps = now, version, ""
		return nil
	}
	if !refused(err) && version != t.version {
		t.perhaps = version
	}
	return fmt.Errorf("%s: %w", t.agent.Name, err)
}

// refused reports whether an error means that the agent has changed nothing, and that trying again won't help.
func refused(err error) bool {
	var e *leader.StatusError
	return errors.As(err, &e) && e.Status/100 == 4 && e.Status != http.StatusTooManyRequests
}

// persist retries call until it succeeds, the agent refuses it, or the operator's timeout expires.
func (t *target) persist(ctx context.Context, call func() error) error {
	pause := backoff.Backoff{First: 100 * time.Millisecond, Last: time.Second}
	for end := time.Now().Add(t.rollout.patience); ; {
		if err := call(); err == nil || refused(err) || time.Now().After(end) || pause.Wait(ctx) != nil {
			return err
		}
	}
}

// check returns an error if the plugin is unhealthy. With mustAnswer, an agent that doesn't answer is an error, too.
func (t *target) check(ctx context.Context, mustAnswer bool) error {
	now, err := t.status(ctx)
	if err != nil && !mustAnswer {
		return ctx.Err()
	}
	if err != nil {
		err = t.persist(ctx, func() (err error) { now, err = t.status(ctx); return err })
	}
	if err != nil {
		return fmt.Errorf("%s has stopped answering: %w", t.agent.Name, err)
	}
	if now.Release.Version != t.version {
		t.version = now.Release.Version
		return fmt.Errorf("%s has changed to version %s meanwhile", t.agent.Name, t.version)
	}
	if trouble := newTrouble(t.before, t.since, now); trouble != "" {
		t.unhealthy = true
		return fmt.Errorf("%s: %s", t.agent.Name, trouble)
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

// newTrouble describes any new problem with the plugin, or returns "" if there is none. It compares the current status
// with a baseline, which is passed as since. A Problem that the plugin already had before the rollout is ignored. The
// current counters may be lower than the baseline's, because they reset when the agent restarts.
func newTrouble(before, since, now plugin.Status) string {
	switch {
	case now.State != report.Ready && now.Error != "":
		return "the plugin has crashed: " + now.Error
	case now.Restarts > 0 && now.Restarts != since.Restarts:
		return "the plugin has crashed: " + now.LastError
	case now.State != report.Ready, now.Problem != "" && now.Problem != before.Problem:
		return now.Trouble()
	case now.Bugs > since.Bugs:
		return "the plugin has failed with an unexpected error, or broken its contract; see the agent's log"
	}
	for _, was := range since.RPCs {
		i := slices.IndexFunc(now.RPCs, func(r report.RPC) bool { return r.Method == was.Method })
		if i < 0 || was.Errors == was.Count { // skip methods that never succeeded, such as an optional one that the plugin lacks
			continue
		}
		if is := now.RPCs[i]; is.Count >= was.Count+failedCalls && is.Count-is.Errors == was.Count-was.Errors {
			return fmt.Sprintf("all %d calls of %s have failed; see the agent's log", is.Count-was.Count, is.Method)
		}
	}
	return ""
}
