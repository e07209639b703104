package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/builtin"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/health"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
	"github.com/mezzo-cluster/mezzo/internal/server/owner"
)

const localHelp = `Runs a master and an agent in one process. Plugins need no checksums.

Nobody signs in. On Linux, the cluster serves only root, you and its own tasks. On macOS and Windows, it serves every account
of the machine.

Without a file, it uses a built-in configuration, with the shipped policies, the job scheduler and the networks "cluster" and
"bridge". It leaves out what can't run here, and says so: containers need root on Linux, the network "cluster" needs a kernel
with nftables, and the bridge needs CNI plugins. The data is in /var/lib/mezzo-local for root, and in ~/.local/state/mezzo-local
for other users. You can edit the folders policies and networks there; delete one to get the shipped files again.

A file needs a master block and an agent block. Then only those two run.

Ctrl-C ends all tasks and then the cluster. If the process is killed instead, tasks keep running, and the next start with
the same data recovers them.`

func newLocal(*cli.Options) *cobra.Command {
	data, printConfig := "", false
	cmd := &cobra.Command{
		Use: "local [FILE]", Short: "Run a cluster on this machine, to try things out", GroupID: cli.DaemonGroup, Args: cli.Args(cobra.MaximumNArgs(1)),
		Long:    localHelp,
		Example: "  mezzo local\n  mezzo local --masters 3 --data ~/mezzo-data\n  mezzo local --print-config >mine.hcl\n  mezzo local mine.hcl",
	}
	cmd.Flags().StringVar(&data, "data", "", "`FOLDER` for all data, instead of the default or the file's data_dir and work_dir")
	cmd.Flags().BoolVar(&printConfig, "print-config", false, "print the built-in configuration, create the folders that it names, and exit")
	masters := addLocalMasters(cmd)
	cmd.RunE = func(cmd *cobra.Command, a []string) error {
		if name := savedlogin.Current(); name != "" && masters.member == 0 && os.Getenv("MEZZO_MASTER") == "" {
			cmd.PrintErrf("Your commands use the login %q. To reach this cluster instead, set MEZZO_MASTER to its address.\n", name)
		}
		if len(a) == 0 {
			return runBuiltIn(cmd, masters, data, printConfig)
		}
		if printConfig {
			return cli.UsageError{Err: errors.New("--print-config prints the built-in configuration, so it takes no file")}
		}
		o, err := loadLocal(cmd, a[0], data)
		if err != nil {
			return err
		}
		return runLocal(cmd.Context(), masters, o)
	}
	return cmd
}

// runLocal runs the daemons. After they have ended their tasks and stopped, runLocal removes the cluster network from the machine.
func runLocal(ctx context.Context, masters *localMasters, o daemon.Options) error {
	if !owner.Enforced && masters.member == 0 {
		fmt.Fprintln(o.Stderr, "mezzo: on this system, every account of the machine can use this cluster, and run tasks with your rights")
	}
	if err := masters.run(ctx, o); err != nil || masters.member > 0 {
		return err
	}
	return network.Remove(context.WithoutCancel(ctx), o.Settings.Agent.PluginDir, o.Settings.Agent.WorkDir)
}

func runBuiltIn(cmd *cobra.Command, masters *localMasters, data string, printConfig bool) error {
	if err := masters.check(); err != nil {
		return err
	}
	c, err := builtin.New(data, cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	if printConfig {
		text, err := c.Config(cmd.Context())
		if err == nil {
			_, err = cmd.OutOrStdout().Write(text)
		}
		return err
	}
	if masters.member == 0 {
		if err := c.Write(cmd.Context()); err != nil {
			return err
		}
	}
	o, err := loadLocal(cmd, c.Path(), "")
	if err != nil {
		return err
	}
	if masters.member > 0 {
		return masters.run(cmd.Context(), o)
	}
	all, err := masters.settings(o.Settings.Master)
	if err != nil {
		return err
	}
	var addresses []string
	for _, m := range all {
		addresses = append(addresses, m.Listen)
	}
	return c.Run(cmd.Context(), addresses, func(ctx context.Context) error { return runLocal(ctx, masters, o) })
}

func loadLocal(cmd *cobra.Command, path, data string) (daemon.Options, error) {
	settings, err := config.Load(path)
	if err != nil {
		return daemon.Options{}, err
	}
	if settings.Master == nil || settings.Agent == nil {
		return daemon.Options{}, fmt.Errorf("%s has no %s block; `mezzo local` needs both", path, missing(settings))
	}
	return daemon.Options{Settings: settings, Path: path, Stderr: cmd.ErrOrStderr(), ClientRoutes: health.Routes}, useData(settings, data)
}

func missing(s *config.Settings) string {
	if s.Master == nil {
		return "master"
	}
	return "agent"
}
