package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/health"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/upgrade"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/internal/cluster/follower"
)

func newMaster(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "master FILE", Short: "Run a master, or change the masters of a cluster", GroupID: cli.DaemonGroup, Args: cli.Args(cobra.ExactArgs(1)),
		Long:    "Runs a master with the settings in the file's master block. docs/reference/settings.md describes them.",
		Example: "  mezzo master /etc/mezzo/master.hcl",
		RunE: func(cmd *cobra.Command, a []string) error {
			return runFollowing(cmd, a[0], loadMaster, daemon.RunMaster)
		},
	}
	cmd.AddCommand(newMasterList(o), newMasterJoin(o), newMasterLeave(o), newMasterInit(), newMasterRecover())
	return cmd
}

func newAgent(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "agent FILE", Short: "Run an agent, or drain one", GroupID: cli.DaemonGroup, Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Runs an agent with the settings in the file's agent block. docs/reference/settings.md describes them.

When the agent stops, its tasks keep running, and the next agent recovers them. SIGUSR1 ends the tasks and removes the
agent from the cluster.`,
		Example: "  mezzo agent /etc/mezzo/agent.hcl",
		RunE: func(cmd *cobra.Command, a []string) error {
			if err := upgrade.Resume(a[0]); err != nil {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning: resume the trial of an upgrade:", err)
			}
			return runFollowing(cmd, a[0], daemon.LoadAgent, daemon.RunAgent)
		},
	}
	cmd.AddCommand(cli.AgentCommands(o)...)
	return cmd
}

func loadMaster(path string, stderr io.Writer) (daemon.Options, error) {
	settings, err := config.Load(path)
	if err == nil && settings.Master == nil {
		err = fmt.Errorf("%s has no master block", path)
	}
	return daemon.Options{Settings: settings, Path: path, Stderr: stderr, ClientRoutes: health.Routes}, err
}

// runFollowing loads and runs a daemon. On a machine from `mezzo cluster init` or `join`, the daemon follows the cluster's file.
func runFollowing(
	cmd *cobra.Command, path string, load func(string, io.Writer) (daemon.Options, error), run func(context.Context, daemon.Options) error,
) error {
	log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
	err := follower.Run(cmd.Context(), path, log, func(ctx context.Context, f *follower.Follower) error {
		o, err := load(path, cmd.ErrOrStderr())
		if err != nil {
			return err
		}
		o.Follower = f
		return run(ctx, o)
	})
	if errors.Is(err, follower.ErrRestart) {
		return cli.ExitError(follower.RestartCode)
	}
	return err
}
