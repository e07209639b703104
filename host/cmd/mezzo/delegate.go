package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/command"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// delegated lists the commands that have a parser of their own: those for jobs, and those of mezzod.
var delegated = []struct {
	name, group, short string
	run                func()
}{
	{"job", "work", "Run services, batch jobs and cron jobs", runJobCommand},
	{"install", "work", "Run a packaged job from a catalog", runJobCommand},
	{"image", "work", "Manage the team's container images", runJobCommand},
	{"queue", "work", "List who waits for resources, and why", runJobCommand},
	{"workspace", "work", "Work in a container of your own, with a home folder that stays", runJobCommand},
	{"audit", "manage", "Search who changed what, and who was refused", runMezzod},
	{"team", "manage", "Declare teams, with their members, rights and quota", runMezzod},
	{"agent", cli.DaemonGroup, "Run an agent, or drain one", runMezzod},
	{"cluster", cli.DaemonGroup, "Create, configure or back up a secure cluster, and add or remove machines", runMezzod},
	{"document", cli.DaemonGroup, "Show the documents that the masters share with all machines", runMezzod},
	{"identity", cli.DaemonGroup, "Manage the keys that sign tasks' identity tokens", runMezzod},
	{"local", cli.DaemonGroup, "Run a cluster on this machine, to try things out", runMezzod},
	{"master", cli.DaemonGroup, "Run a master, or change the masters of a cluster", runMezzod},
	{"registry", cli.DaemonGroup, "Back up, restore and show what the masters store", runMezzod},
	{"config", "check", "Check and show configuration files", runMezzod},
	{"doctor", "check", "Check whether this machine can run a configuration", runMezzod},
	{"log-level", "check", "Show a daemon's log level, or raise it for a while", runMezzod},
	{"migrate", "check", "Convert the configuration of a Mesos master or agent", runMezzod},
	{"plugin", "check", "Create, check, inspect and reload plugins", runMezzod},
	{"policy", "check", "Test, check, explain and push policies", runMezzod},
	{"profile", "check", "Save a profile of a master or an agent", runMezzod},
	{"tls", "check", "Make certificates for a cluster", runMezzod},
}

// delegate makes a command leave everything to run, including its flags, help and completion. run must not return.
func delegate(c *cobra.Command, run func()) *cobra.Command {
	c.DisableFlagParsing, c.Args = true, cobra.ArbitraryArgs
	c.PersistentPreRunE = func(asked *cobra.Command, args []string) error {
		if asked == c {
			return nil
		}
		return c.Root().PersistentPreRunE(asked, args) // subcommands are not delegated
	}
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

// runJobCommand runs one of the commands for jobs. They have their own flags and exit codes, so they parse the arguments again.
func runJobCommand() {
	scheduler := func(*leader.Login, *string) *cobra.Command {
		return delegate(&cobra.Command{Use: "scheduler", Short: "Run the job scheduler"}, func() { passTo("mezzo-jobs") })
	}
	command.Main(scheduler, func(masters *leader.Client) command.Cluster { return cli.NewTaskAccess(masters) })
	os.Exit(0)
}

func runMezzod() { passTo("mezzod") }

// passTo runs another program with the same arguments. It doesn't return.
func passTo(program string) {
	fmt.Fprintln(os.Stderr, "mezzo:", cli.Become(program, os.Args[1:]))
	os.Exit(cli.ExitFailed)
}
