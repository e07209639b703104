// Package command has the commands for jobs: `mezzo job`, `install`, `image`, `queue` and `workspace`.
package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/follower"
	schedulergroup "github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/cmdline"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const jobSummary = "Run services, batch jobs and cron jobs"

const jobHelp = `Run services, batch jobs and cron jobs. A job is a block in a file:

  job "web" {
    count = 3
    task {
      command = "exec python3 -m http.server $PORT"
      port "http" {}
    }
  }

These commands talk to the job scheduler, with the same credentials as for the master.`

// app is what all commands share.
type app struct {
	login                    *leader.Login
	logins                   *savedlogin.Flags
	schedulers, team, output string
	detach                   bool
	newCluster               func(masters *leader.Client) Cluster

	// client is nil if the command line is invalid.
	client *api.Client
}

// interruptedError says what becomes of a command's work after Ctrl-C.
type interruptedError string

func (e interruptedError) Error() string { return string(e) }

// Daemon returns the command that runs the job scheduler. Its arguments point to the values of the common flags.
type Daemon func(login *leader.Login, address *string) *cobra.Command

// Main runs the command that the program's arguments name. It exits if that fails.
func Main(daemon Daemon, newCluster func(masters *leader.Client) Cluster) {
	a := newApp(leader.FromEnvironment())
	a.newCluster = newCluster
	root := a.newRoot()
	jobs := a.newJob()
	jobs.AddCommand(a.newScheduler(daemon))
	root.AddCommand(jobs, a.newInstall(), a.newImage(), a.newQueue(), a.newWorkspace())
	a.execute(root)
}

// SchedulerMain is like Main, for a program that has only `mezzo job scheduler`.
func SchedulerMain(daemon Daemon) {
	a := newApp(leader.FromEnvironment())
	root := a.newRoot()
	root.AddCommand(group("job", jobSummary, a.newScheduler(daemon)))
	a.execute(root)
}

func newApp(login *leader.Login) *app {
	login.TokenFile, login.CAFile = inSandbox(login.TokenFile), inSandbox(login.CAFile)
	return &app{login: login}
}

func (a *app) execute(root *cobra.Command) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	cmd, err := root.ExecuteContextC(ctx)
	interrupted := ctx.Err() != nil
	exit, hasCode := errors.AsType[exitError](err)
	switch stop(); {
	case err == nil:
	case errors.Is(err, follower.ErrRestart):
		os.Exit(follower.RestartCode)
	case interrupted:
		consequence, _ := errors.AsType[interruptedError](err)
		warn("mezzo: interrupted; %s", cmp.Or(consequence, "what the scheduler has begun goes on"))
		os.Exit(130)
	case hasCode:
		if exit.cause != nil {
			warn("mezzo: %v", savedlogin.Advise(exit.cause))
		}
		os.Exit(exit.code)
	case a.client == nil:
		fmt.Fprintf(os.Stderr, "mezzo: %s\nSee '%s --help'.\n", printable(err.Error()), cmd.CommandPath())
		os.Exit(2)
	default:
		if cmd.Name() != "scheduler" { // a daemon uses no saved login
			err = savedlogin.Advise(err)
		}
		fmt.Fprintln(os.Stderr, "mezzo:", printable(err.Error()))
		os.Exit(1)
	}
}

// inSandbox lets a head without an image find its files from any folder.
func inSandbox(path string) string {
	if path == job.HeadTokenFile || path == job.HeadCAFile || path == job.HeadSchedulersFile {
		return filepath.Join(os.Getenv("MESOS_SANDBOX"), path)
	}
	return path
}

// schedulersInEnvironment returns MEZZO_SCHEDULER. A head gets the current list from its file instead.
func schedulersInEnvironment() string {
	current, _ := os.ReadFile(inSandbox(os.Getenv("MEZZO_SCHEDULER_FILE"))) // only heads have the file
	return cmp.Or(strings.TrimSpace(string(current)), os.Getenv("MEZZO_SCHEDULER"))
}

func (a *app) newRoot() *cobra.Command {
	root := &cobra.Command{Use: "mezzo", SilenceErrors: true, SilenceUsage: true, PersistentPreRunE: a.connect}
	f := root.PersistentFlags()
	a.logins = savedlogin.AddFlags(f, a.login)
	f.Lookup("cert-file").Hidden, f.Lookup("key-file").Hidden = true, true // the scheduler can't show them to the master
	f.StringVar(&a.schedulers, "scheduler", schedulersInEnvironment(),
		"`ADDRESS` of the job scheduler; separate several by commas (env MEZZO_SCHEDULER) (default: port 5055 of the masters)")
	f.StringVar(&a.team, "team", os.Getenv("MEZZO_TEAM"), "`NAME` of your team, if you have several (env MEZZO_TEAM)")
	f.StringVarP(&a.output, "output", "o", cmp.Or(os.Getenv("MEZZO_OUTPUT"), "table"), "`FORMAT`: table, wide or json (env MEZZO_OUTPUT)")
	cmdline.WrapFlags(root)
	return root
}

func (a *app) newJob() *cobra.Command {
	jobs := group("job", jobSummary, a.newPlan(), a.newRun(), a.newConvert(), a.newDispatch(),
		a.newExecOnce(), a.newStatus(), a.newHistory(), a.newRollback(),
		a.newPromote(), a.newScale(), a.newRestart(), a.newStop(), a.newAbandon(), a.newVolume(), a.newSecret(), a.newProxy(),
		a.newPreviewName())
	jobs.Long, jobs.Example = jobHelp, "  mezzo job plan web.hcl\n  mezzo job run web.hcl\n  mezzo job status web"
	return jobs
}

func (a *app) connect(cmd *cobra.Command, _ []string) error {
	if err := cmdline.CheckFormat(a.output); err != nil {
		return err
	}
	if cmd.Name() == "scheduler" { // a daemon doesn't depend on its operator's logins
		a.logins.IgnoreSaved()
	}
	return a.newClient()
}

func (a *app) newClient() error {
	masters, err := a.logins.Client()
	if err != nil {
		return err
	}
	schedulers := a.schedulers
	if saved, found, _ := a.logins.Saved(); found && schedulers == "" { // Client has reported any error
		schedulers = strings.Join(saved.Schedulers, ",")
	}
	if schedulers == "" {
		a.client = api.NewClientAtMasters(masters, schedulergroup.DefaultPort, a.team)
		return nil
	}
	a.client, err = api.NewClient(masters, strings.Split(schedulers, ","), a.team)
	return err
}

// New returns a command that behaves like the others here. See command.
func New(usage, short, example string, run func(ctx context.Context, args []string) error) *cobra.Command {
	return command(usage, short, example, run)
}

// command returns a command that takes the arguments in its usage: NAME, [NAME] or NAME...
func command(usage, short, example string, run func(ctx context.Context, args []string) error) *cobra.Command {
	most := strings.Count(usage, " ")
	return &cobra.Command{
		Use: usage, Short: short, Example: "  " + strings.ReplaceAll(example, "\n", "\n  "),
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) < most-strings.Count(usage, "[") || len(args) > most && !strings.HasSuffix(usage, "...") {
				return errors.New("wrong number of arguments; usage: " + cmd.UseLine())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return run(cmd.Context(), args) },
	}
}

func group(name, short string, commands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: name, Short: short, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }, SuggestionsMinimumDistance: 2}
	c.Args = func(cmd *cobra.Command, args []string) error {
		err := cobra.NoArgs(cmd, args)
		if err != nil && len(cmd.SuggestionsFor(args[0])) > 0 {
			return fmt.Errorf("%w; did you mean %q?", err, cmd.SuggestionsFor(args[0])[0])
		}
		return err
	}
	c.AddCommand(commands...)
	return c
}
