package command

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strconv"
	"unicode/utf8"

	"github.com/moby/term"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
)

func (a *app) newRollback() *cobra.Command {
	var oldSecrets bool
	c := command("rollback JOB [NUMBER]", "Go back to an earlier version of a job, or an earlier release of a group",
		"mezzo job rollback web      # the one that worked before\nmezzo job rollback web 3\n"+
			"mezzo job rollback shop/    # the good release before\nmezzo job rollback shop/ 7",
		func(ctx context.Context, args []string) error {
			if isGroup(args[0]) && oldSecrets {
				return errors.New("--old-secrets is for one job; leave it out, or name a job")
			}
			if isGroup(args[0]) {
				return a.rollBackGroup(ctx, args)
			}
			all, err := a.history(ctx, args[0])
			if err != nil {
				return a.suggestGroup(ctx, args[0], err)
			}
			// With a number, a repeated request doesn't go back twice.
			current := all[len(all)-1]
			args = append(args, strconv.Itoa(cmp.Or(current.Previous, current.Number-1)))
			query := url.Values{"version": {args[1]}, "old_secrets": {strconv.FormatBool(oldSecrets)}}
			a.warnOfOthersRuns(ctx, args[:1])
			return a.change(ctx, "/v1/rollback/"+url.PathEscape(args[0])+"?"+query.Encode(), nil)
		})
	c.Flags().BoolVar(&oldSecrets, "old-secrets", false, "also bring back the values that the version's secrets had")
	return a.waiting(c)
}

func (a *app) newPromote() *cobra.Command {
	return a.waiting(command("promote JOB", "Finish a canary or blue-green update", "mezzo job promote web",
		func(ctx context.Context, args []string) error {
			if isGroup(args[0]) {
				return errors.New("name the job to promote; `mezzo job status " + args[0] + "` shows which are on trial")
			}
			return a.change(ctx, "/v1/promote/"+url.PathEscape(args[0]), nil)
		}))
}

func (a *app) newAbandon() *cobra.Command {
	c := command("abandon JOB HOST", "Give up a job's data on an agent, so that the job can move", "mezzo job abandon db agent3",
		func(ctx context.Context, args []string) error {
			var r job.Receipt
			if err := a.client.Post(ctx, "/v1/abandon/"+url.PathEscape(args[0])+"?host="+url.QueryEscape(args[1]), nil, &r); err != nil {
				return err
			}
			return a.show(r, func() {
				say("%s no longer waits for %s. Instances that had local volumes there start with EMPTY ones. No files were deleted there.", args[0], args[1])
				say("If that machine is only cut off, its instances keep running beside their replacements until it returns.")
				say("If that machine returns, the old copy is kept as a retired volume, which `mezzo job volume list` shows.")
				say("Unlike abandon, `mezzo job volume move` and `mezzo job volume restore` keep the data. Next: mezzo job status %s", args[0])
			})
		})
	c.Long = c.Short + `. Its instances with local volumes
end there, and start on any agent that fits, with EMPTY volumes. Unreachable instances there count
as ended, so first make sure that their machine is off: they may still be writing. If the machine
returns, its copy of the data is kept as a retired volume, which no job gets unasked.

A job with at_most_one replaces its unreachable instances there. If the machine is only cut off,
two copies of each then run until it returns.

To keep the data, use 'mezzo job volume move' while the machine works, or 'mezzo job volume restore'
if it's dead and there is a backup.`
	return c
}

// resubmit changes the current version of a job, unless somebody else is faster.
func (a *app) resubmit(ctx context.Context, name string, edit func(*job.Submission)) error {
	all, err := a.history(ctx, name)
	if err != nil {
		return err
	}
	current := all[len(all)-1]
	s := job.Submission{Jobs: []job.Spec{current.Spec}, Expect: map[string]int{name: current.Number}}
	edit(&s)
	a.warnOfOthersRuns(ctx, []string{name})
	return a.submit(ctx, s)
}

func (a *app) newScale() *cobra.Command {
	return a.waiting(command("scale JOB COUNT", "Change the number of a job's instances", "mezzo job scale web 10",
		func(ctx context.Context, args []string) error {
			count, err := strconv.Atoi(args[1])
			if err != nil {
				return fmt.Errorf("the count must be a number, not %q", args[1])
			}
			a.warnOfOthersRuns(ctx, args[:1])
			return a.submit(ctx, job.Submission{Scale: map[string]int{args[0]: count}})
		}))
}

func (a *app) newRestart() *cobra.Command {
	var pull bool
	restart := func(s *job.Submission) { s.Restart, s.Pull = true, pull }
	c := a.waiting(command("restart JOB", "Replace a service's instances, or run a batch job now",
		"mezzo job restart web\nmezzo job restart --pull web\nmezzo job restart shop/    # the services of a group",
		func(ctx context.Context, args []string) error {
			if isGroup(args[0]) {
				return a.restartGroup(ctx, args[0], pull)
			}
			return a.suggestGroup(ctx, args[0], a.resubmit(ctx, args[0], restart))
		}))
	addPullFlag(c, &pull)
	return c
}

func (a *app) newStop() *cobra.Command {
	var purge, volumes bool
	c := command("stop JOB...", "Stop jobs", "mezzo job stop web\nmezzo job stop --purge web\nmezzo job stop shop/    # all jobs of a group",
		func(ctx context.Context, args []string) error {
			if volumes && !purge {
				return errors.New("--volumes needs --purge")
			}
			return a.suggestGroup(ctx, args[0], a.stop(ctx, args, job.Submission{Purge: purge, Volumes: volumes}))
		})
	c.Flags().BoolVar(&purge, "purge", false, "also forget the jobs, their history and their dispatches, and delete their anonymous volumes")
	c.Flags().BoolVar(&volumes, "volumes", false, "with --purge, also delete a preview's named volumes; a purge lists what it deletes")
	return a.waiting(c)
}

func (a *app) newSecret() *cobra.Command {
	set := command("set NAME", "Store stdin as a secret, and update the jobs that use it", "openssl rand -hex 16 | mezzo job secret set db-password", a.setSecret)
	remove := command("delete NAME", "Delete a secret that no job uses", "mezzo job secret delete db-password",
		func(ctx context.Context, args []string) error {
			return a.submit(ctx, job.Submission{Secrets: map[string][]byte{args[0]: nil}})
		})
	list := command("list", "List the names of the secrets", "mezzo job secret list", func(ctx context.Context, _ []string) error {
		return fetch(ctx, a, "/v1/secrets", func(names []string) {
			printTable("SECRET", names, func(name string) []any { return []any{name} })
		})
	})
	return group("secret", "Manage the team's secrets", a.waiting(set), remove, list)
}

func (a *app) setSecret(ctx context.Context, args []string) error {
	if term.IsTerminal(os.Stdin.Fd()) {
		return fmt.Errorf("the value comes from a pipe or a file, as in: mezzo job secret set %s <FILE", args[0])
	}
	value, err := jobfile.ReadAtMost(os.Stdin, job.MaxSize)
	if utf8.Valid(value) && bytes.Count(value, []byte("\n")) == 1 { // as from echo
		value = bytes.TrimRight(value, "\r\n")
	}
	if err != nil || len(value) == 0 {
		return fmt.Errorf("read the secret: %w", cmp.Or(err, errors.New("it's empty")))
	}
	return a.submit(ctx, job.Submission{Secrets: map[string][]byte{args[0]: value}})
}
