package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/command"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// connectJobs gives the commands of package cli access to the job scheduler.
func connectJobs(o *cli.Options) {
	o.Jobs = func(address, team string) (cli.JobScheduler, error) {
		return command.NewSession(o.Login, o.Logins, address, team)
	}
}

// runJobCommand runs one of the commands for jobs. They have their own flags and exit codes, so they parse the arguments again.
func runJobCommand() {
	scheduler := func(*leader.Login, *string) *cobra.Command {
		return delegate(&cobra.Command{Use: "scheduler", Short: "Run the job scheduler"}, func() { passTo("mezzo-jobs") })
	}
	command.Main(scheduler, func(masters *leader.Client) command.Cluster { return cli.NewTaskAccess(masters) })
	os.Exit(0)
}

// delegate makes a command leave everything to run, including its flags, help and completion. run must not return.
func delegate(c *cobra.Command, run func()) *cobra.Command {
	c.DisableFlagParsing, c.Args = true, cobra.ArbitraryArgs
	c.PersistentPreRun = func(*cobra.Command, []string) {}
	c.Run = func(*cobra.Command, []string) { run() }
	c.ValidArgsFunction = func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		run()
		return nil, cobra.ShellCompDirectiveError
	}
	help := (&cobra.Command{}).HelpFunc()
	c.SetHelpFunc(func(asked *cobra.Command, args []string) {
		if asked == c {
			run()
		}
		help(asked, args)
	})
	return c
}
