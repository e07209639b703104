package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/jobsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

func newConfigShow(o *cli.Options) *cobra.Command {
	changed := false
	cmd := &cobra.Command{
		Use: "show FILE", Short: "Print the effective settings and where each comes from", Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Prints every setting of a master's, an agent's or the job scheduler's configuration, with its value and its source: a file and line with the variables and
the environment that it uses, the lock file, or the default. It reads the files, not a running daemon. For a setting that is "(not set)",
docs/reference/settings.md says what the daemon does.

On a machine from 'mezzo cluster init' or 'join', the source can also be the release's defaults, or a line in a machines block of the
cluster's file. It uses the daemon's copy of that file, so run it as root or as the daemon's user.

It hides secrets, passwords in URLs, the values of tracing headers and of executor_environment_variables, and whatever uses a variable
with sensitive = true.

A plugin's settings are described in the lock file. If they aren't, it starts the plugin to ask, under the same conditions as
'mezzo config validate'. If that fails, it hides all values in the plugin's config block.`,
		Example: "  mezzo config show /etc/mezzo/agent.hcl\n  mezzo config show --changed --var rack=r7 /etc/mezzo/agent.d\n  mezzo config show -o json /etc/mezzo/master.hcl",
		RunE: func(cmd *cobra.Command, a []string) error {
			files, all, err := settingsAt(cmd, a[0])
			if err != nil {
				return err
			}
			all = slices.DeleteFunc(all, func(e config.Effective) bool { return changed && e.Source == "default" })
			if o.Output == "json" {
				return o.Print(cmd.OutOrStdout(), cli.Rows{Value: map[string]any{"files": files, "settings": all}})
			}
			// Don't print a table, because its column would be as wide as the longest value.
			for _, e := range all {
				if _, err := fmt.Fprintf(cmd.OutOrStdout(), "%-56s  # %s\n", cli.Escape(e.Name+" = "+e.Text()), cli.Escape(e.Origin())); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&changed, "changed", false, "leave out the settings that come from defaults")
	return cmd
}

// settingsAt returns the files and effective settings of a master's, agent's or job scheduler's configuration.
func settingsAt(cmd *cobra.Command, path string) (files []string, all []config.Effective, _ error) {
	if jobsconfig.Is(path) {
		report, err := jobsconfig.Inspect(cmd.Context(), path)
		return []string{path}, report.Settings, err
	}
	settings, err := config.Load(path)
	if err != nil {
		return nil, nil, err
	}
	all, err = effective(cmd, settings)
	return settings.Files, all, err
}

// effective returns the settings in effect, including the defaults from the plugins' schemas. It prints warnings to stderr.
func effective(cmd *cobra.Command, s *config.Settings) ([]config.Effective, error) {
	specs, err := admin.AllSpecs(s)
	if err != nil {
		return nil, err
	}
	schemas, warnings := map[string]*pluginv1.Block{}, s.Warnings
	for _, spec := range specs {
		key := config.LockKey(spec.Kind, spec.Name)
		if locked, err := s.Locked(spec.Kind, spec.Name); err == nil {
			schemas[key] = locked.Schema
		} else if d, err := plugin.Inspect(cmd.Context(), plugin.Options{RequireChecksum: s.Master == nil || s.Agent == nil}, spec); err == nil {
			schemas[key] = d.Schema
		} else {
			warnings = append(warnings, fmt.Sprintf("%s: its defaults are unknown, and its config block is hidden: %v", spec, err))
		}
	}
	for _, w := range warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", w)
	}
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this program: %w", err)
	}
	return s.Effective(filepath.Dir(self), schemas)
}
