package cli

import (
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/internal/version"
)

func newVersion(o *Options) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version", Args: Args(cobra.NoArgs),
		Example: "  mezzo version\n  mezzo version -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.Print(cmd.OutOrStdout(), Rows{
				Header: []string{"mezzo", "mesos api", "revision"},
				Cells:  [][]string{{version.Mezzo(), version.Mesos, version.Revision()}},
				Value:  map[string]string{"version": version.Mezzo(), "mesos_version": version.Mesos, "revision": version.Revision()},
			})
		},
	}
}
