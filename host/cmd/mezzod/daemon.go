package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
)

func newLocal(*cli.Options) *cobra.Command {
	data := ""
	cmd := &cobra.Command{
		Use: "local FILE", Short: "Run a master and an agent in one process, to try things out", GroupID: cli.DaemonGroup, Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Runs a master and an agent in one process, from a configuration file that has a block for each. Plugins need no
checksums.

Ctrl-C ends all tasks and then the cluster. If the process is killed instead, tasks keep running, and the next start with
the same data recovers them.`,
		Example: "  mezzo local configs/local.hcl\n  mezzo local --data ~/mezzo-data configs/local.hcl\n  mezzo local --masters 3 configs/local.hcl",
	}
	cmd.Flags().StringVar(&data, "data", "", "`FOLDER` for all data, instead of the file's data_dir and work_dir")
	masters := addLocalMasters(cmd)
	cmd.RunE = func(cmd *cobra.Command, a []string) error {
		settings, err := config.Load(a[0])
		if err != nil {
			return err
		}
		if settings.Master == nil || settings.Agent == nil {
			return fmt.Errorf("%s has no %s block; `mezzo local` needs both", a[0], missing(settings))
		}
		if err := useData(settings, data); err != nil {
			return err
		}
		return masters.run(cmd.Context(), daemon.Options{Settings: settings, Path: a[0], Stderr: cmd.ErrOrStderr()})
	}
	return cmd
}

func missing(s *config.Settings) string {
	if s.Master == nil {
		return "master"
	}
	return "agent"
}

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
