package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/encoding/jobtask"
)

func (f *runFlags) addJobFlags(cmd *cobra.Command, o *Options) {
	f.jobs.addSchedulerFlag(cmd, o)
	cmd.Flags().StringVar(&f.jobs.team, "team", "", "run as a job of the team `NAME`")
	cmd.Flags().StringArrayVar(&f.uploads, "upload", nil, "send a local `FOLDER` or file into the sandbox, and start there (repeatable)")
}

// needsJob reports whether the flags ask for something that only the job scheduler can do.
func (f *runFlags) needsJob() bool {
	return len(f.uploads) > 0 || f.jobs.team != "" || f.gpus != math.Trunc(f.gpus)
}

// runsAsJob reports whether to run the task as a job rather than as a framework. A user without a role can only run jobs.
// If the user has no team either, runsAsJob returns false, so that the master rejects the framework and explains why.
func (f *runFlags) runsAsJob(ctx context.Context, r *taskRun) bool {
	if f.needsJob() || f.jobs.cmd == nil || !r.noRole || f.role != "" {
		return f.needsJob()
	}
	scheduler, err := f.jobs.scheduler()
	if err == nil {
		err = scheduler.CheckTeam(ctx)
	}
	if err != nil {
		r.complain("can't run the task as a job: %v", err)
	}
	return err == nil
}

// runJob replaces this program with mezzo-jobs, which runs the task as a job.
func (f *runFlags) runJob(job client.Job) error {
	for _, name := range []string{"role", "secret", "image-volume", "interactive", "tty"} {
		if f.jobs.cmd.Flags().Changed(name) {
			return UsageError{fmt.Errorf("this command runs as a job of your team, and a job can't have --%s", name)}
		}
	}
	spec, err := json.Marshal(f.jobSpec(job))
	if err != nil {
		return err
	}
	endProgress(f.jobs.cmd)
	args := []string{"job", jobtask.RunCommand, fmt.Sprint("--quiet=", f.quiet), string(spec)}
	return Become("mezzo", slices.Concat(args, f.jobs.connection()))
}
