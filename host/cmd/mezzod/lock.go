package main

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/pluginlock"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

func newPluginLock(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: "lock FILE", Short: "Write the lock file, which pins plugins by checksum", Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Writes a lock file with the checksums of the plugins in a configuration. Masters and agents only
start plugins with these checksums. Run it again after you add or upgrade a plugin, and review the
diff.

For a plugin with a source, it checks the vendor's signature and pins a checksum for each platform, without
fetching a program. It refuses a pinned version whose programs have changed. Other plugins are started to describe
themselves. If you're root, they run without privileges, unless their block has a sha256.

On a machine from 'mezzo cluster init' or 'join', it also pins all other plugins in plugin_dir, so that the cluster's file
can name them. A plugin whose version is in the cluster's file isn't pinned: its signature is checked.

The lock file for cluster.hcl is cluster.lock.json. For a folder, it's mezzo.lock.json inside that
folder. The lock file also describes each plugin, so 'mezzo config validate --offline' can check a
configuration without the plugins.`,
		Example: "  mezzo plugin lock /etc/mezzo/master.hcl",
		RunE: func(cmd *cobra.Command, a []string) error {
			settings, err := config.LoadUnlocked(a[0])
			if err != nil {
				return err
			}
			settings.KeepPins(a[0])
			lock, err := pluginlock.Lock(cmd.Context(), settings)
			if err != nil {
				return err
			}
			if _, err := lock.Write(a[0]); err != nil {
				return err
			}
			r := cli.Rows{Header: []string{"kind", "name", "version", "sha256"}, Empty: "This configuration has no plugins.", Value: &lock}
			for _, key := range slices.Sorted(maps.Keys(lock.Plugins)) {
				kind, name, _ := strings.Cut(key, " ")
				locked := lock.Plugins[key]
				if locked.Platforms == nil {
					r.Cells = append(r.Cells, []string{kind, name, locked.Version, locked.SHA256})
				}
				for _, platform := range slices.Sorted(maps.Keys(locked.Platforms)) {
					r.Cells = append(r.Cells, []string{kind, name, locked.Version, locked.Platforms[platform] + " (" + platform + ")"})
				}
			}
			return o.Print(cmd.OutOrStdout(), r)
		},
	}
}
