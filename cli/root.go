package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strings"

	"github.com/mitchellh/go-wordwrap"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/cmdline"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const rootHelp = `Mezzo runs services, batch jobs and workspaces on a cluster. A job is a block in a file, such as web.hcl:

  job "web" {
    count = 2
    task {
      command = "exec python3 -m http.server $PORT"
      port "http" {}
    }
  }

  mezzo login cluster.example.com    # or, to try it out on this machine: mezzo local &
  mezzo job run web.hcl
  mezzo logs web

Exit codes: 0 success, 1 failure, 2 invalid usage, 130 interrupted, 141 output closed. 'mezzo run' exits with the exit
code of its task. The manual is at https://github.com/mezzo-cluster/mezzo.`

// DaemonGroup is the help group of the commands that run daemons.
const DaemonGroup = "daemon"

// Options are the flags that all commands share.
type Options struct {
	Login *leader.Login
	// Logins combines Login with the saved logins.
	Logins *savedlogin.Flags
	Output string
	// Jobs connects to the job scheduler. An empty address or team selects the default.
	Jobs func(address, team string) (JobScheduler, error)
	byID bool
}

// Command builds one of a program's commands.
type Command = func(*Options) *cobra.Command

// Commands returns this package's commands. Those that look up jobs need Options.Jobs.
func Commands() []Command {
	return []Command{
		newRun, newMpirun, newKill, newExec, newAttach, newCp, newForward, newMaintenance, newMetrics, newPs, newLogs, newTail, newTop,
		newEvents, newInspect, newAgents, newReserve, newUnreserve, newReservations, newVolumes, newProviders, newQuota, newWeights,
		newUsage, newFrameworks, newExplain, newTeardown, newWhoami, newPod,
	}
}

// NewRoot returns the command `mezzo` with some commands, and with help, completion and `version`.
func NewRoot(commands ...Command) (*cobra.Command, *Options) {
	o := &Options{Login: leader.FromEnvironment()}
	root := &cobra.Command{
		Use: "mezzo", Short: "A cluster manager that speaks Apache Mesos's API", Long: rootHelp,
		Version: version.Mezzo(), SilenceErrors: true, SilenceUsage: true,
		PersistentPreRunE: func(*cobra.Command, []string) error { return o.check() },
	}
	root.SetFlagErrorFunc(flagError)
	f := root.PersistentFlags()
	o.Logins = savedlogin.AddFlags(f, o.Login)
	f.StringVarP(&o.Output, "output", "o", cmp.Or(os.Getenv("MEZZO_OUTPUT"), "table"), "`FORMAT`: table, wide (more columns, full IDs) or json (env MEZZO_OUTPUT)")
	f.BoolVar(&o.byID, "by-id", false, "find tasks, frameworks and agents only by their whole ID")
	root.AddCommand(newVersion(o))
	for _, command := range commands {
		root.AddCommand(command(o))
	}
	addGroups(root)
	for _, c := range append(root.Commands(), root) {
		if c.HasSubCommands() && c.RunE == nil {
			onlySubcommands(c)
		}
	}
	addProgress(root)
	// Neither uses a template. A program that can run one keeps all exported methods of its types, which costs the daemons memory.
	addVersionFlag(root)
	cmdline.WrapFlags(root)
	wrapHelp(root)
	o.addCompletion(root)
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(cmdline.Formats, cobra.ShellCompDirectiveNoFileComp))
	return root, o
}

// addGroups sorts the commands into the groups of the help. A command that isn't listed here names its own group.
func addGroups(root *cobra.Command) {
	for _, g := range []struct{ id, title, commands string }{
		{"daily", "Every day:", "login job run workspace install queue status ps logs exec cp forward"},
		{"work", "More for jobs and tasks:", ""},
		{"manage", "Manage people, frameworks and resources:",
			"agents audit explain frameworks maintenance providers quota reservations reserve team teardown unreserve user volumes weights"},
		{DaemonGroup, "Run a cluster:", ""},
		{"check", "Prepare and check:", ""},
	} {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		for _, c := range root.Commands() {
			if slices.Contains(strings.Fields(g.commands), c.Name()) {
				c.GroupID = g.id
			}
		}
	}
}

// addVersionFlag replaces cobra's --version with one that also prints the version of the API.
func addVersionFlag(root *cobra.Command) {
	asked := root.Flags().BoolP("version", "v", false, "version for mezzo")
	check, prepare, help := root.Args, root.PersistentPreRunE, root.RunE
	root.Version = ""
	root.Args = func(cmd *cobra.Command, args []string) error {
		if *asked {
			return nil
		}
		return check(cmd, args)
	}
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		if *asked {
			return nil
		}
		return prepare(cmd, args)
	}
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if !*asked {
			return help(cmd, args)
		}
		_, err := fmt.Fprintf(cmd.OutOrStdout(), "mezzo %s (API of Mesos %s)\n", version.Mezzo(), version.Mesos)
		return err
	}
}

// wrapHelp wraps the descriptions of a command and its subcommands. Paragraphs that are indented stay as they are.
func wrapHelp(c *cobra.Command) {
	paragraphs := strings.Split(c.Long, "\n\n")
	for i, p := range paragraphs {
		if !strings.HasPrefix(p, " ") {
			paragraphs[i] = wordwrap.WrapString(strings.ReplaceAll(p, "\n", " "), tableWidth)
		}
	}
	c.Long = strings.Join(paragraphs, "\n\n")
	for _, sub := range c.Commands() {
		wrapHelp(sub)
	}
}

// onlySubcommands makes a command that only groups others print its help, and return an error for an unknown
// subcommand.
func onlySubcommands(c *cobra.Command) {
	c.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	c.Args = func(cmd *cobra.Command, a []string) error {
		if len(a) == 0 {
			return nil
		}
		var names []string
		for _, sub := range cmd.Commands() {
			names = append(names, sub.Name())
		}
		return UsageError{fmt.Errorf("unknown command %[2]q for %[1]s%[3]s", cmd.CommandPath(), a[0], display.Suggest(a[0], names))}
	}
}

func (o *Options) check() error {
	if err := cmdline.CheckFormat(o.Output); err != nil {
		return UsageError{err}
	}
	return nil
}

// Client returns a client for the cluster that the flags or the saved logins select.
func (o *Options) Client() (*client.Client, error) {
	log.SetOutput(io.Discard) // net/http logs unexpected responses, which our errors describe already
	c, err := o.Logins.Client()
	if errors.As(err, &leader.UsageError{}) || errors.As(err, &savedlogin.UsageError{}) {
		return nil, UsageError{err}
	}
	return &client.Client{Client: c, ByID: o.byID}, err
}

// Connected returns a RunE function that gives run a client for the cluster, and closes it afterward.
func (o *Options) Connected(run func(*cobra.Command, *client.Client, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := o.Client()
		if err != nil {
			return err
		}
		defer c.Close()
		return run(cmd, c, args)
	}
}

// Args returns a usage error with the command's syntax if check rejects the number of arguments. If the command has
// ValidArgs, the first argument must be one of them.
func Args(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if check(cmd, args) != nil {
			return UsageError{fmt.Errorf("wrong number of arguments; usage: %s", cmd.UseLine())}
		}
		if len(args) > 0 && len(cmd.ValidArgs) > 0 && !slices.Contains(cmd.ValidArgs, args[0]) {
			return UsageError{fmt.Errorf("%q is not one of %s", args[0], strings.Join(cmd.ValidArgs, ", "))}
		}
		return nil
	}
}

// flagError returns a usage error, with advice about common mistakes.
func flagError(cmd *cobra.Command, err error) error {
	var invalid *pflag.InvalidValueError
	switch {
	case errors.As(err, &invalid):
		if f := invalid.GetFlag(); strings.HasSuffix(f.Usage, " in MB") {
			err = fmt.Errorf("--%s must be a number of MB, such as 1024 for 1 GB, not %q", f.Name, invalid.GetValue())
		}
	case strings.Contains(cmd.Use, "-- ") && cmd.Flags().NArg() > 0:
		err = fmt.Errorf("%w; flags that aren't for mezzo go after --, as in: mezzo %s", err, cmd.Use)
	}
	return UsageError{err}
}
