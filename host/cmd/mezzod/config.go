package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/jobsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
)

func newConfig(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{Use: "config", Short: "Check and show configuration files", GroupID: "check"}
	offline := false
	validate := &cobra.Command{
		Use: "validate FILE", Short: "Check a configuration without starting it", Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Checks a configuration file, or all *.hcl files in a folder, without starting a daemon. It checks
the syntax, all values, certificates and credentials. It also starts each plugin to check the
plugin's config block; authorizer-opa, for example, compiles the policies. Errors and warnings
include line numbers. For an agent, the programs that run tasks must be installed: mezzo-init, mezzo-fetch
and, on Windows or as root on Linux, the container runtime's plugin.

Plugins need a checksum, in their block or in the lock file, unless the file has both a master and an agent block.

With --offline it starts no plugins and doesn't need them on this machine. It checks their config blocks against the
descriptions in the lock file, so it can't find errors that only a plugin knows about.

It also checks the job scheduler's file, and unless you pass --offline, the keys, certificates and secrets that it names.`,
		Example: "  mezzo config validate configs/local.hcl\n  mezzo config validate --offline /etc/mezzo/master.hcl",
		RunE: func(cmd *cobra.Command, a []string) error {
			warnings, checked, err := validateConfig(cmd.Context(), a[0], offline)
			for _, w := range warnings {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", w)
			}
			if err != nil {
				return err
			}
			return o.Print(cmd.OutOrStdout(), cli.Rows{
				Header: []string{"file", "state", "plugins checked"}, Cells: [][]string{{a[0], "valid", fmt.Sprint(checked)}},
				Value: map[string]any{"file": a[0], "valid": true, "plugins_checked": checked, "warnings": append([]string{}, warnings...)},
			})
		},
	}
	validate.Flags().BoolVar(&offline, "offline", false, "don't start plugins; check their config blocks against the lock file")
	cmd.AddCommand(validate, newConfigShow(o))
	return cmd
}

// validateConfig checks the configuration of any daemon, and returns how many plugins it has checked.
func validateConfig(ctx context.Context, path string, offline bool) (warnings []string, plugins int, _ error) {
	if jobsconfig.Is(path) {
		report, err := jobsconfig.Inspect(ctx, path)
		if err != nil || offline {
			return nil, 0, err
		}
		return report.Warnings, 0, report.Err()
	}
	settings, err := config.Load(path)
	if err != nil {
		return nil, 0, err
	}
	if offline {
		plugins, err = admin.ValidateOffline(ctx, settings)
		return settings.Warnings, plugins, err
	}
	warnings, plugins, err = daemon.Validate(ctx, settings)
	return append(settings.Warnings, warnings...), plugins, errors.Join(err, daemon.CheckRuntime(settings))
}
