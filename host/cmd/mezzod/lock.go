package main

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
)

func newPluginLock(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: "lock FILE", Short: "Write the lock file, which pins plugins by checksum", Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Writes a lock file with the checksums of the plugins in a configuration. Masters and agents only
start plugins with these checksums. Run it again after you add or upgrade a plugin, and review the
diff.

The lock file for cluster.hcl is cluster.lock.json. For a folder, it's mezzo.lock.json inside that
folder. The lock file also describes each plugin, so 'mezzo config validate --offline' can check a
configuration without the plugins.`,
		Example: "  mezzo plugin lock /etc/mezzo/master.hcl",
		RunE: func(cmd *cobra.Command, a []string) error {
			settings, err := config.LoadUnlocked(a[0])
			if err != nil {
				return err
			}
			lock, err := admin.Lock(cmd.Context(), settings)
			if err != nil {
				return err
			}
			if _, err := lock.Write(a[0]); err != nil {
				return err
			}
			r := cli.Rows{Header: []string{"kind", "name", "version", "sha256"}, Empty: "This configuration has no plugins.", Value: &lock}
			for _, key := range slices.Sorted(maps.Keys(lock.Plugins)) {
				kind, name, _ := strings.Cut(key, " ")
				r.Cells = append(r.Cells, []string{kind, name, lock.Plugins[key].Version, lock.Plugins[key].SHA256})
			}
			return o.Print(cmd.OutOrStdout(), r)
		},
	}
}
