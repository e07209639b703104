package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/doctor"
)

const doctorHelp = `Checks this machine with a configuration file or folder (default: /etc/mezzo/agent.hcl), and prints what is wrong and the
command that fixes it. Run it as root; the daemon may be running or not.

For an agent, it checks the configuration, work_dir, the kernel, cgroups, sysctls, overlayfs, what the network "cluster" needs, CNI plugins,
the GPU driver and its device files, the clock, and the connections to the masters and to the registries that the configuration names.
For a master, it checks the configuration, data_dir and the clock. For the job scheduler, it checks the configuration, the files
that it names, and the clock.

If the agent is running and you are signed in as an administrator, it also runs a small container here, as a job of the team "default".
The container writes to a volume, resolves a job's name, and connects to the job scheduler and to a container on another machine. That
takes a few seconds and needs no registry. The command then removes the jobs, the volume and the image. It changes nothing else.

With --security, it checks the running cluster instead, from any machine, with an administrator's login. It lists what the cluster lacks
to keep teams apart, each with the setting or command that fixes it.

It exits with 1 if it finds an error, and with 0 if it finds only warnings.`

func newDoctor(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "doctor [FILE]", Short: "Check whether this machine can run a configuration", GroupID: "check", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: doctorHelp,
		Example: "  mezzo doctor\n  mezzo doctor /etc/mezzo/master.hcl\n  mezzo doctor --registry registry.example.com -o json\n" +
			"  mezzo doctor --security",
	}
	registries := cmd.Flags().StringArray("registry", nil, "also check the registry at this `HOST`, such as docker.io (repeatable)")
	security := cmd.Flags().Bool("security", false, "check whether the cluster keeps its teams apart")
	cmd.RunE = func(cmd *cobra.Command, a []string) error {
		if !*security {
			file := append(a, "/etc/mezzo/agent.hcl")[0]
			found := append(doctor.Run(cmd.Context(), file, *registries), runTrial(cmd.Context(), o, file)...)
			if err := cmd.Context().Err(); err != nil {
				return err
			}
			return reportFindings(cmd, o, found, map[string]any{"file": file})
		}
		if len(a)+len(*registries) > 0 {
			return cli.UsageError{Err: errors.New("--security checks the running cluster, so it takes no file and no --registry")}
		}
		found, err := checkSecurity(cmd.Context(), o)
		if err != nil {
			return err
		}
		return reportFindings(cmd, o, found, map[string]any{})
	}
	return cmd
}

// runTrial tests the machine with the user's login. If the login can't be loaded, it skips the checks that need one.
func runTrial(ctx context.Context, o *cli.Options, file string) []doctor.Finding {
	c, err := o.Client()
	if err != nil {
		unusable := doctor.Finding{Check: "login", State: doctor.Warning, Detail: fmt.Sprintf("no container was tried: %v", err)}
		return append(doctor.Trial{File: file}.Run(ctx), unusable)
	}
	defer c.Close()
	return doctor.Trial{File: file, Login: c}.Run(ctx)
}

// reportFindings prints the findings, and fails if any is an error. With -o json, it adds them to the given map and prints the map.
func reportFindings(cmd *cobra.Command, o *cli.Options, found []doctor.Finding, object map[string]any) (err error) {
	failed := doctor.Failed(found)
	if o.Output == "json" {
		object["ok"], object["findings"] = !failed, found
		err = o.Print(cmd.OutOrStdout(), cli.Rows{Value: object})
	} else {
		_, err = io.WriteString(cmd.OutOrStdout(), formatFindings(found))
	}
	if err == nil && failed {
		return cli.ExitError(cli.ExitFailed)
	}
	return err
}

// formatFindings formats the findings as plain lines. A table would wrap the commands, and people need to paste those.
func formatFindings(found []doctor.Finding) string {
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
	return b.String()
}
