package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/trial"
	"github.com/mezzo-cluster/mezzo/host/internal/artifact"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// pluginRollout changes the version of one plugin. If that's in the cluster's file, it rolls out the edited file. It then changes
// the agents that have the plugin from their own files. Each of those records its own version.
type pluginRollout struct {
	pace rollout.Pace
	// patience is how long an agent with its own version may stay silent.
	patience time.Duration
	// inFile is set if the cluster's file has the version.
	inFile bool
	// untried makes the command say only once that it can't run the trial container.
	untried sync.Once

	client     *client.Client
	progress   io.Writer
	kind, name string
	// targets are the agents that download the plugin from a source. The agents in silent didn't answer, so they may or
	// may not have the plugin.
	targets []*target
	silent  []*fleet.Plugins
}

func newPluginRollout(o *cli.Options) *cobra.Command {
	r := &pluginRollout{}
	cmd := &cobra.Command{
		Use: "rollout KIND NAME VERSION", Short: "Upgrade a plugin on all agents, and go back if it fails", Args: cli.Args(cobra.ExactArgs(3)),
		Long: `Upgrades the machines that have the plugin from a source: one first, then the others in batches. Tasks keep running. Each machine
fetches the version itself, and checks its signature against its trusted_keys. The plugin keeps its configuration.

If the cluster's file has the plugin's 'version', the command changes it there, in every block, and rolls out the file like
'mezzo cluster apply'. That includes masters, and machines that are off follow when they return. Update your copy of the file afterward.

A batch is healthy if the plugin has started, has recovered its containers, and then doesn't crash, hang, report a new problem, break its
contract, or fail all calls of a method that worked before. The trial container of 'mezzo doctor' must also pass, wherever it did before.
Otherwise, or if an agent of the batch dies, the rollout stops, puts back the agents that it has changed, and exits with 1.

An agent that has the version in its own file keeps the new one until you change that file. If it doesn't answer before its turn, it's
skipped, and the exit code is 1. Those that the master has marked unreachable are left out. Ctrl-C leaves such agents as they are. In these
cases, run the command again to finish. Policies must allow the action change_plugin_version, and reloading plugins.
The shipped ones do for administrators.`,
		Example: "  mezzo plugin rollout isolator mine 1.2.0\n  mezzo plugin rollout isolator mine 1.2.0 --canaries 5 --batch 100 --healthy-for 5m",
		RunE: func(cmd *cobra.Command, a []string) error {
			if err := artifact.CheckVersion(a[2]); err != nil {
				return cli.UsageError{Err: err}
			}
			if r.pace.Canaries < 1 || r.pace.Batch < 0 || r.pace.HealthyFor < 0 {
				return cli.UsageError{Err: errors.New("--canaries must be at least 1, and --batch and --healthy-for can't be negative")}
			}
			r.pace.Timeout = max(r.patience, fileTimeout)
			upgrade := func(s rollout.Stored, p rollout.Plugin) (rollout.Change, error) { return s.Upgrade(p, a[2]) }
			return r.run(cmd, o, a, fileEdit{upgrade, "version " + a[2]}, func(ctx context.Context) error { return r.forward(ctx, a[2]) })
		},
	}
	cmd.Flags().IntVar(&r.pace.Canaries, "canaries", 1, "`NUMBER` of agents to upgrade first")
	cmd.Flags().IntVar(&r.pace.Batch, "batch", 0, "`NUMBER` of agents in each later batch (default a tenth of all, and at least 5)")
	cmd.Flags().DurationVar(&r.pace.HealthyFor, "healthy-for", 30*time.Second, "how long to watch each batch")
	cmd.Flags().DurationVar(&r.patience, "agent-timeout", 30*time.Second, "how long to wait for an agent that stops answering")
	cmd.Flags().BoolVar(&r.pace.NoTrial, "no-trial", false, "don't run the trial container")
	return cmd
}

func newPluginRollback(o *cli.Options) *cobra.Command {
	r := &pluginRollout{pace: rollout.Pace{Canaries: 1, Batch: math.MaxInt, Timeout: fileTimeout, NoTrial: true}}
	return &cobra.Command{
		Use: "rollback KIND NAME", Short: "Take back a plugin's last rollout", Args: cli.Args(cobra.ExactArgs(2)),
		Long: `Returns each agent that the last rollout has changed to the version that it had before, without batches.
Agents have that version in their cache, so the registry needn't be up. Running it again finishes the job, and never goes further back.
For that, use 'mezzo plugin rollout'.

If the cluster's file has the plugin's 'version', the command puts back the earlier one there, and keeps all other changes. It changes
one machine first, and the masters one at a time.`,
		Example: "  mezzo plugin rollback isolator mine",
		RunE: func(cmd *cobra.Command, a []string) error {
			return r.run(cmd, o, a, fileEdit{rollout.Stored.TakeBack, "the earlier version"}, r.backward)
		},
	}
}

func (r *pluginRollout) run(cmd *cobra.Command, o *cli.Options, args []string, edit fileEdit,
	change func(context.Context) error,
) (err error) {
	if r.client, err = o.Client(); err != nil {
		return err
	}
	defer r.client.Close()
	r.kind, r.name, r.progress = args[0], args[1], cmd.ErrOrStderr()
	ctx := cmd.Context()
	if r.inFile, err = r.isInFile(ctx); r.inFile {
		err = r.editFile(ctx, edit)
	}
	if errors.Is(err, rollout.ErrNoRollout) { // agents may still have one of their own
		r.inFile, err = false, nil
	}
	if err != nil {
		return err
	}
	if err := r.findTargets(ctx); err != nil {
		return err
	}
	err = change(ctx)
	if ctx.Err() != nil {
		r.say("Run the command again to finish.")
	} else if err == nil && len(r.silent) > 0 && !r.inFile {
		err = fmt.Errorf("not all agents answer; run the command again when they're back. %s: %w", r.silent[0].Name, r.silent[0].Err)
	}
	return cmp.Or(err, o.Print(cmd.OutOrStdout(), r.rows()))
}

func (r *pluginRollout) findTargets(ctx context.Context) error {
	agents, err := fleet.Survey(ctx, r.client, fleet.AgentTimeout)
	if err != nil {
		return err
	}
	var local []string
	for _, a := range agents {
		switch p, found := trial.Among(a.Plugins, r.kind, r.name); {
		case a.Err != nil:
			r.silent = append(r.silent, a)
		case found && p.Release == nil:
			local = append(local, a.Name)
		case found:
			r.targets = append(r.targets, &target{rollout: r, agent: a, before: p, version: p.Release.Version})
		}
	}
	if len(local) > 0 {
		r.say("Leaving out agents where the plugin has no source: %s", cli.SomeOf(local))
	}
	switch {
	case len(r.targets) > 0, r.inFile:
		return nil
	case len(r.silent) > 0:
		return fmt.Errorf("no agent that answers has %s %q from a source. %s: %w", r.kind, r.name, r.silent[0].Name, r.silent[0].Err)
	}
	return fmt.Errorf("no agent has %s %q from a source; see `mezzo plugin list --all`", r.kind, r.name)
}

func (r *pluginRollout) forward(ctx context.Context, version string) error {
	var done, rest []*target
	for _, t := range r.targets {
		if t.version != version {
			rest = append(rest, t)
		} else if !r.inFile { // otherwise, the rollout of the file has checked it
			done = append(done, t)
		}
	}
	var err error
	if len(done) > 0 { // an interrupted rollout may not have checked these agents
		r.say("Checking the agents that already have %s: %s", version, namesOf(done))
		err = r.resume(ctx, done)
	}
	for size := r.pace.Canaries; err == nil && len(rest) > 0; size = r.pace.BatchSize(len(r.targets)) {
		batch := rest[:min(size, len(rest))]
		rest = rest[len(batch):]
		r.say("Upgrading to %s: %s", version, namesOf(batch))
		if batch, err = r.upgrade(ctx, batch, version, len(done) == 0); err == nil {
			err = r.watch(ctx, batch, done)
		}
		if done = append(done, batch...); err == nil {
			r.say("Healthy: %d of %d agents", len(done), len(r.targets))
		}
	}
	if err == nil || ctx.Err() != nil {
		return err
	}
	return errors.Join(fmt.Errorf("rollout of %s stopped: %w", version, err), r.putBack(ctx))
}

// resume checks the agents that had the version before this run. One container is enough to tell whether the version fails launches.
func (r *pluginRollout) resume(ctx context.Context, done []*target) error {
	_ = fleet.InParallel(done, func(t *target) error { t.beginWatch(ctx); return nil })
	if result := done[0].rehearse(ctx); result.Outcome == trial.Failed {
		return done[0].failTrial(result)
	}
	return r.watch(ctx, done, nil)
}

// upgrade upgrades a batch, and returns the agents that it didn't skip. It skips agents that are already down, because
// their failure says nothing about the new version.
func (r *pluginRollout) upgrade(ctx context.Context, batch []*target, version string, canaries bool) (upgraded []*target, err error) {
	err = fleet.InParallel(batch, func(t *target) error {
		now, err := t.status(ctx)
		if t.agent.Err = err; err != nil {
			return ctx.Err()
		}
		t.before, t.version = now, now.Release.Version
		return t.upgrade(ctx, version, canaries)
	})
	for _, t := range batch {
		if t.agent.Err == nil {
			upgraded = append(upgraded, t)
		} else if ctx.Err() == nil {
			r.say("Skipping %s: %v", t.agent.Name, t.agent.Err)
			r.silent = append(r.silent, t.agent)
		}
	}
	return upgraded, err
}

// watch checks that the batch stays healthy for r.pace.HealthyFor. Afterward, it checks the health of the earlier batches once.
func (r *pluginRollout) watch(ctx context.Context, batch, earlier []*target) error {
	for end := time.Now().Add(r.pace.HealthyFor); len(batch) > 0; {
		last := !time.Now().Before(end)
		if err := fleet.InParallel(batch, func(t *target) error { return t.check(ctx, true) }); err != nil {
			return err
		}
		if last {
			break
		}
		if err := backoff.Sleep(ctx, min(time.Second, time.Until(end))); err != nil {
			return err
		}
	}
	return fleet.InParallel(earlier, func(t *target) error { return t.check(ctx, false) })
}

// putBack undoes the changes that this run made. If an agent already had the new version before this run, it may have
// been running that version for months. So such an agent is only rolled back if its plugin is unhealthy.
func (r *pluginRollout) putBack(ctx context.Context) error {
	changed := slices.DeleteFunc(slices.Clone(r.targets), func(t *target) bool { return t.wayBack() == "" })
	if len(changed) == 0 {
		return nil
	}
	r.say("Putting back: %s", namesOf(changed))
	err := fleet.InParallel(changed, func(t *target) error {
		version := t.wayBack()
		return t.persist(ctx, func() error { return t.change(ctx, version, plugin.Undo) })
	})
	if err != nil {
		return fmt.Errorf("not all agents were put back: %w\nWhen they answer, run the rollout again, or `mezzo plugin rollback %s %s`", err, r.kind, r.name)
	}
	return nil
}

// backward rolls back the latest rollout, or finishes an interrupted rollback.
func (r *pluginRollout) backward(ctx context.Context) error {
	chosen := slices.DeleteFunc(slices.Clone(r.targets), func(t *target) bool { return r.inFile && t.before.Release.Time.IsZero() })
	if len(chosen) == 0 { // all have their version from the cluster's file
		return nil
	}
	latest := slices.MaxFunc(chosen, func(a, b *target) int { return a.before.Release.Time.Compare(b.before.Release.Time) }).before.Release
	if latest.Previous == "" {
		return fmt.Errorf("%s %q has %w", r.kind, r.name, rollout.ErrNoRollout)
	}
	version := cmp.Or(latest.RolledBackFrom, latest.Version)
	affected := slices.DeleteFunc(chosen, func(t *target) bool { return t.version != version || t.before.Release.Previous == "" })
	if len(affected) == 0 {
		r.say("The rollout of %s was already taken back.", version)
		return nil
	}
	r.say("Taking back %s: %s", version, namesOf(affected))
	return fleet.InParallel(affected, func(t *target) error { return t.change(ctx, t.before.Release.Previous, plugin.Rollback) })
}

func (r *pluginRollout) say(format string, args ...any) {
	fmt.Fprintln(r.progress, cli.Escape(fmt.Sprintf(format, args...)))
}

// rows lists the agents by version. In JSON, that's an object with a list of names for each version.
func (r *pluginRollout) rows() cli.Rows {
	names := map[string][]string{}
	for _, t := range r.targets {
		version := t.version
		if t.perhaps != "" {
			version += " or " + t.perhaps
		}
		names[version] = append(names[version], t.agent.Name)
	}
	for _, a := range r.silent {
		if len(a.Plugins) == 0 { // otherwise, the agent answered at first, so it's in r.targets and was listed above
			names["unknown"] = append(names["unknown"], a.Name)
		}
	}
	rows := cli.Rows{Header: []string{"version", "agents", "names"}, Value: names}
	for _, version := range slices.Sorted(maps.Keys(names)) {
		rows.Cells = append(rows.Cells, []string{version, fmt.Sprint(len(names[version])), cli.SomeOf(names[version])})
	}
	return rows
}

func namesOf(targets []*target) string {
	names := make([]string, len(targets))
	for i, t := range targets {
		names[i] = t.agent.Name
	}
	return cli.SomeOf(names)
}
