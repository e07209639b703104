package plugin

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/artifact"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
	"github.com/mezzo-cluster/mezzo/sdk/checkpoint"
)

// Reason says why a plugin's version is being changed. It only affects the history that the host keeps.
type Reason string

const (
	// Rollout records the current version as the previous one.
	Rollout Reason = "rollout"
	// Rollback is like Rollout, but also records the abandoned version. That way, repeating an unfinished rollback
	// completes it on the remaining agents, instead of going back yet another version.
	Rollback Reason = "rollback"
	// Undo takes back the last change as if it had never happened.
	Undo Reason = "undo"
)

// history is what a host stores about a plugin's rollouts.
type history struct {
	// Configured is the version in the configuration. If that changes, the history no longer applies.
	Configured string `json:"configured"`
	// Choices holds the last three versions, newest first. The third is needed to restore the previous version after an Undo.
	Choices []report.Choice `json:"choices"`
}

const maxChoices = 3

// then returns the history as it will be after a change to the given version.
func (h history) then(version string, why Reason, now time.Time) history {
	if why == Undo && len(h.Choices) > 1 && h.Choices[1].Version == version {
		return history{h.Configured, h.Choices[1:]}
	}
	next := report.Choice{Version: version, Time: now}
	if why == Rollback {
		next.RolledBackFrom = h.Choices[0].Version
	}
	return history{h.Configured, slices.Concat([]report.Choice{next}, h.Choices[:min(len(h.Choices), maxChoices-1)])}
}

// release describes the current version. It returns nil for a local program, which has no versions.
func (h history) release() *report.Release {
	if len(h.Choices) == 0 {
		return nil
	}
	r := &report.Release{Choice: h.Choices[0], Configured: h.Configured}
	if len(h.Choices) > 1 {
		r.Previous = h.Choices[1].Version
	}
	return r
}

// historyDir is the folder in Options.DataDir that has a history for each plugin that was rolled out.
const historyDir = ".versions"

func (o Options) histories() checkpoint.Store[history] {
	return checkpoint.Store[history]{Dir: o.DataDir}
}

// rolledOut returns the configured spec with its version replaced by the one from the latest rollout, if there was one. A version
// from the cluster's file is never replaced.
func (o Options) rolledOut(s Spec) (Spec, error) {
	if s.Source == nil || o.DataDir == "" {
		return s, nil
	}
	h, _, err := o.histories().Load(historyDir, s.processName())
	if err != nil {
		return s, fmt.Errorf("%s: %w; to run the configured version, remove %s", s, err, filepath.Join(o.DataDir, historyDir, s.processName()))
	}
	if h.Configured != s.Version || len(h.Choices) == 0 || s.Source.SignatureOnly {
		h = history{s.Version, []report.Choice{{Version: s.Version}}}
	}
	if s.history, s.Version = h, h.Choices[0].Version; s.Version != h.Configured {
		o.Logger.Info("plugin has a version from a rollout; change version in its block to override it",
			"kind", s.Kind, "plugin", s.Name, "version", s.Version, "configured", h.Configured)
	}
	return s, nil
}

// tidy removes the history and the cached programs that the plugin no longer needs.
func (p *Plugin) tidy() {
	s := p.Spec()
	if p.options.DataDir == "" || p.options.OnTrial != nil && p.options.OnTrial() {
		return
	}
	var keep []string
	for _, c := range s.history.Choices {
		keep = append(keep, c.Version)
	}
	err := p.options.prune(s, keep...)
	if r := s.history.release(); r == nil || r.Time.IsZero() {
		err = errors.Join(err, p.options.histories().Delete(historyDir, s.processName()))
	}
	if err != nil {
		p.logger.Warn("plugin's old versions not removed", "error", err.Error())
	}
}

// RunVersion switches the plugin to another version from its source, keeping the configuration and trusted keys. The new version survives
// restarts of the host, until the version in the configuration changes. After an error, the plugin has the same version as before.
func (p *Plugin) RunVersion(ctx context.Context, version string, why Reason) error {
	p.changing.Lock()
	defer p.changing.Unlock()
	old := p.Spec()
	if old.Source == nil {
		return fmt.Errorf("%s is a local program; only a plugin with a source has versions", old)
	}
	if old.Source.SignatureOnly {
		return fmt.Errorf("%s has its version from the cluster's file; change it with `mezzo plugin rollout` or `mezzo cluster apply`", old)
	}
	if err := artifact.CheckVersion(version); err != nil || version == old.Version {
		return err
	}
	defer p.tidy()
	next := old
	next.Version, next.history = version, old.history.then(version, why, time.Now())
	if err := p.change(ctx, next); err != nil {
		return err
	}
	// Store the history last. Otherwise, after a crash, the host could restart with a version that has never started successfully.
	if err := p.options.histories().Save(historyDir, old.processName(), next.history); err != nil {
		return errors.Join(err, p.change(context.WithoutCancel(ctx), old))
	}
	return nil
}
