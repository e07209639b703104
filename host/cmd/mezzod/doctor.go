package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/doctor"
)

func newDoctor(o *cli.Options) *cobra.Command {
	var registries []string
	cmd := &cobra.Command{
		Use: "doctor [FILE]", Short: "Check whether this machine can run a configuration", GroupID: "check", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Checks this machine with a configuration file or folder (default: /etc/mezzo/agent.hcl), and prints what is wrong and the
command that fixes it. It changes nothing. Run it as root; the daemon may be running or not.

For an agent, it checks the configuration, work_dir, the kernel, cgroups, sysctls, overlayfs, what the network "cluster" needs, CNI plugins,
the GPU driver and its device files, the clock, and the connections to the masters and to the registries that the configuration names.
For a master, it checks the configuration, data_dir and the clock. For the job scheduler, it checks the configuration, the files
that it names, and the clock. It exits with 1 if it finds an error, and with 0 if it finds only warnings.`,
		Example: "  mezzo doctor\n  mezzo doctor /etc/mezzo/master.hcl\n  mezzo doctor --registry registry.example.com -o json",
		RunE: func(cmd *cobra.Command, a []string) error {
			file := append(a, "/etc/mezzo/agent.hcl")[0]
			found := doctor.Run(cmd.Context(), file, registries)
			var err error
			failed := slices.ContainsFunc(found, func(f doctor.Finding) bool { return f.State == doctor.Error })
			if o.Output == "json" {
				err = o.Print(cmd.OutOrStdout(), cli.Rows{Value: map[string]any{"file": file, "ok": !failed, "findings": found}})
			} else {
				err = printFindings(cmd.OutOrStdout(), found)
			}
			if err == nil && failed {
				return cli.ExitError(cli.ExitFailed)
			}
			return err
		},
	}
	cmd.Flags().StringArrayVar(&registries, "registry", nil, "also check the registry at this `HOST`, such as docker.io (repeatable)")
	return cmd
}

// printFindings doesn't print a table, which would wrap the commands that people paste.
func printFindings(w io.Writer, found []doctor.Finding) error {
	var b strings.Builder
	for _, f := range found {
		lines := strings.Split(strings.TrimSpace(f.Detail), "\n")
		if f.Fix != "" {
			lines = append(lines, "$ "+f.Fix)
		}
		state, check := f.State, f.Check
		for _, line := range lines {
			fmt.Fprintf(&b, "%-8s %-14s %s\n", state, check, cli.Escape(line))
			state, check = "", ""
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
