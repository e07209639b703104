package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
)

func newMaster(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "master FILE", Short: "Run a master, or change the masters of a cluster", GroupID: cli.DaemonGroup, Args: cli.Args(cobra.ExactArgs(1)),
		Long:    "Runs a master with the settings in the file's master block. docs/reference/settings.md describes them.",
		Example: "  mezzo master /etc/mezzo/master.hcl",
		RunE: func(cmd *cobra.Command, a []string) error {
			settings, err := config.Load(a[0])
			if err != nil {
				return err
			}
			if settings.Master == nil {
				return fmt.Errorf("%s has no master block", a[0])
			}
			return daemon.RunMaster(cmd.Context(), daemon.Options{Settings: settings, Path: a[0], Stderr: cmd.ErrOrStderr()})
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
			options, err := daemon.LoadAgent(a[0], cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			return daemon.RunAgent(cmd.Context(), options)
		},
	}
	cmd.AddCommand(cli.AgentCommands(o)...)
	return cmd
}
