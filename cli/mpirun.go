package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mezzo-cluster/mezzo/frameworks/mpi"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const mpirunHelp = `Runs an MPI program on as few agents as possible, prints its output, and exits with its exit code. It waits until
there is room for all ranks. Ctrl-C kills them. --cpus, --mem, --disk and --gpus are for each rank.

The agents, or the image, need the Open MPI or MPICH that the program was built with. They don't need ssh.

If PROGRAM is the relative path of a file here, such as ./solver, it's copied to the agents. Otherwise they must have it.

If you may not start a framework, as most members of a team, the ranks are a gang job of your team. So they are with --team.

Exit codes: that of mpiexec; 130 after Ctrl-C; 125 if the program didn't run, or an agent was lost.`

const mpirunExample = `  mezzo mpirun -n 16 -- ./solver --steps 1000
  mezzo mpirun -n 8 --per-agent 2 --cpus 4 --mem 8192 --file mesh.dat -- ./solver mesh.dat
  mezzo mpirun -n 4 --mpiexec mpiexec.mpich --stdin -- ./solver <input.txt`

func newMpirun(o *Options) *cobra.Command {
	f := runFlags{ignoreImageUser: true} // most images would run as root, which Open MPI refuses
	var gpus int
	var job mpi.Job
	var stdin bool
	cmd := &cobra.Command{
		Use: "mpirun -n RANKS [flags] -- PROGRAM [ARGUMENT...]", Short: "Run an MPI program on several agents", GroupID: "work",
		Long: mpirunHelp, Example: mpirunExample, Args: Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, a []string) (err error) {
			f.gpus = float64(gpus)
			job.Command, job.Wait = a, f.wait
			job.Rank, err = f.job(a, "")
			if err = cmp.Or(err, completeMPI(&job)); err != nil {
				return UsageError{err}
			}
			if stdin {
				job.Stdin = cmd.InOrStdin()
			}
			c, err := o.Client()
			if err != nil {
				return err
			}
			defer c.Close()
			return (&taskRun{client: c, out: cmd.OutOrStdout(), err: cmd.ErrOrStderr(), quiet: f.quiet}).runMPI(cmd.Context(), &f, job)
		},
	}
	fl, ofRun := cmd.Flags(), &pflag.FlagSet{}
	f.add(ofRun)
	const shared = "disk name user role env secret stored-secret label uri image pull volume network constraint timeout grace quiet"
	for name := range strings.FieldsSeq(shared) {
		fl.AddFlag(ofRun.Lookup(name))
	}
	f.addTeamFlags(cmd, o)
	fl.Lookup("user").Usage = "`USER` to run as (default: your username or your team's user)"
	fl.IntVar(&gpus, "gpus", 0, "number of GPUs to dedicate to the task")
	fl.IntVarP(&job.Ranks, "ranks", "n", 0, "number of processes")
	fl.IntVar(&job.PerAgent, "per-agent", 0, "most ranks on one agent (default: as many as fit)")
	fl.StringVar(&job.Same, "same", "", "use only agents with the same value of an `ATTRIBUTE`, such as rack")
	fl.Float64Var(&f.cpus, "cpus", 1, "CPUs of each rank")
	fl.Float64Var(&f.mem, "mem", 256, "memory of each rank in MB")
	fl.StringVar(&job.Mpiexec, "mpiexec", "mpiexec", "`PROGRAM` on the agents that starts the ranks, such as mpiexec.mpich")
	fl.StringArrayVar(&job.Files, "file", nil, "copy the file or folder at `PATH` to where the ranks run (repeatable)")
	fl.BoolVar(&job.InsecurePorts, "insecure-ports", false, "don't sign MPI's connections: faster, but whoever reaches its ports can run commands as the job's user")
	fl.BoolVar(&stdin, "stdin", false, "read all of standard input, and give it to rank 0")
	fl.BoolVar(&f.wait, "wait", false, "wait even if the cluster is too small")
	return cmd
}

// completeMPI checks the flags, and adds a local program to the files.
func completeMPI(job *mpi.Job) error {
	switch {
	case job.Ranks < 1:
		return errors.New("say how many ranks to run, as in -n 16")
	case job.PerAgent < 0:
		return errors.New("--per-agent cannot be negative")
	}
	for _, file := range job.Files {
		if _, err := os.Stat(file); err != nil {
			return fmt.Errorf("--file: %w", err)
		}
	}
	program := job.Command[0]
	if info, err := os.Stat(program); err == nil && !info.IsDir() && !filepath.IsAbs(program) && filepath.Base(program) != program {
		job.Files, job.Command = append(job.Files, program), append([]string{"./" + filepath.Base(program)}, job.Command[1:]...)
	}
	return nil
}

func (r *taskRun) runMPI(ctx context.Context, f *runFlags, job mpi.Job) error {
	job.Rank.Framework.Name = new("mezzo mpirun") // policies may go by it
	if err := r.chooseIdentity(ctx, f, job.Rank); err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	stdout, flushOut := escaped(r.out)
	stderr, flushErr := escaped(r.err)
	defer func() { _, _ = flushOut(), flushErr() }()
	job.Stdout, job.Stderr, job.Say = stopIfUnread{stdout, stop}, stopIfUnread{stderr, stop}, r.say
	launch, err := r.choose(f,
		func(ctx, _ context.Context) (*mesos.TaskStatus, error) {
			return mpi.RunGang(ctx, r.client, job, f.runOnce)
		},
		func(ctx, _ context.Context) (*mesos.TaskStatus, error) { return mpi.Run(ctx, r.client, job) })
	if err != nil {
		return err
	}
	switch status, err := launch(ctx, ctx); {
	case errors.Is(context.Cause(ctx), syscall.EPIPE):
		return ExitError(exitNotRead)
	case ctx.Err() != nil:
		r.say("interrupted")
		return ExitError(exitInterrupted)
	case err != nil:
		r.complain("%v", err)
		return ExitError(exitNotRun)
	default:
		return r.exit(status)
	}
}
