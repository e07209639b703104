package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

var errNoWorkspace = errors.New("you have no workspace in this team; to create one: mezzo workspace start --image IMAGE")

func (a *app) newWorkspace() *cobra.Command {
	c := group("workspace", "Work in a container of your own, with a home folder that stays",
		a.newWorkspaceStart(), a.newWorkspaceList(), a.newWorkspaceStop(), a.newWorkspaceDelete(), a.newSSHConfig(), a.newSSHProxy())
	c.Example = "  mezzo workspace start --gpus 1 --image pytorch/pytorch\n  mezzo workspace list\n  mezzo workspace stop"
	return c
}

// workspace is one person's workspace in a team. It's a batch job that never finishes, with the home folder on a local volume.
type workspace struct {
	app *app
	// name is the job's name. It's also the home volume's name, without the team's prefix.
	person, name string
}

// myWorkspace returns the caller's workspace, which may not exist yet.
func (a *app) myWorkspace(ctx context.Context) (workspace, error) {
	var caller struct {
		Principal string `json:"principal"`
	}
	err := a.client.Get(ctx, "/v1/teams", &caller)
	return workspace{app: a, person: caller.Principal, name: job.WorkspaceName(caller.Principal)}, err
}

// chosenWorkspace returns the workspace of the person named in args, or else the caller's. It fails if the workspace doesn't exist.
func (a *app) chosenWorkspace(ctx context.Context, args []string) (workspace, error) {
	w, err := a.myWorkspace(ctx)
	if err != nil {
		return w, err
	}
	if len(args) > 0 {
		w.person, w.name = args[0], job.WorkspaceName(args[0])
	}
	_, _, err = w.find(ctx)
	if errors.Is(err, errNoWorkspace) && len(args) > 0 {
		return w, fmt.Errorf("%s has no workspace in this team; `mezzo workspace list` shows who has one", w.person)
	}
	return w, err
}

// find returns the workspace's status and its latest spec, or errNoWorkspace.
func (w workspace) find(ctx context.Context) (api.Status, job.Spec, error) {
	s, statusErr := w.app.statusOf(ctx, w.name)
	versions, historyErr := w.app.history(ctx, w.name)
	switch err := cmp.Or(statusErr, historyErr); {
	case leader.IsStatus(err, http.StatusNotFound):
		return api.Status{}, job.Spec{}, errNoWorkspace
	case err != nil:
		return s, job.Spec{}, err
	case s.Person != w.person:
		return s, job.Spec{}, w.notPrivate()
	}
	return s, versions[len(versions)-1].Spec, nil
}

func (w workspace) notPrivate() error {
	return fmt.Errorf("the job %s isn't private, because an older job scheduler has stored it; "+
		"upgrade the schedulers, and remove the job with: mezzo job stop --purge %[1]s", w.name)
}

// runScript runs a shell script with the streams of c, and returns its exit code. The status s must have a running instance.
func (w workspace) runScript(ctx context.Context, s api.Status, script string, c jobtask.Command) (code int) {
	c.Arguments = []string{"/bin/sh", "-c", script}
	return w.app.cluster().Exec(ctx, jobtask.Task{ID: runningIn(s).ID, Framework: s.Framework}, c)
}

func runningIn(s api.Status) *job.Instance {
	for _, i := range s.Instances {
		if i.Phase == job.Running && i.Run == s.LastRun().Number {
			return i
		}
	}
	return nil
}

// isStarted reports whether a workspace is running or waiting to run.
func isStarted(s api.Status) bool { return s.LastRun().Phase.Active() }

func workspaceState(s api.Status) string {
	switch i, run := runningIn(s), s.LastRun(); {
	case !isStarted(s):
		return "stopped at " + clock(run.Ended) + ": " + job.OneLine(cmp.Or(run.Message, "its command has ended"))
	case i == nil && s.Waiting != "":
		return "waiting: " + s.Waiting
	case i == nil:
		return "starting"
	case !i.IdleStop.IsZero():
		return "idle on " + i.Host + "; it stops at " + clock(i.IdleStop) + " unless it's used"
	default:
		return "running on " + i.Host
	}
}

func (a *app) newWorkspaceList() *cobra.Command {
	return command("list", "List the team's workspaces", "mezzo workspace list", func(ctx context.Context, _ []string) (err error) {
		var all []api.Status
		if err := a.client.Get(ctx, "/v1/jobs", &all); err != nil {
			return err
		}
		all = slices.DeleteFunc(all, func(s api.Status) bool { return s.Name != job.WorkspaceName(s.Person) })
		for n := range all { // fetch each job's full status, because the job list doesn't include instances
			if all[n], err = a.statusOf(ctx, all[n].Name); err != nil {
				return err
			}
		}
		return a.show(all, func() {
			if len(all) == 0 {
				say("No workspaces. Start one with `mezzo workspace start --image IMAGE`.")
			}
			printTable("PERSON JOB STATE", all, func(s api.Status) []any { return []any{s.Person, s.Name, workspaceState(s)} })
		})
	})
}

func (a *app) newWorkspaceStop() *cobra.Command {
	c := command("stop [PERSON]", "Stop your workspace, and keep its home folder",
		"mezzo workspace stop\nmezzo workspace stop bob    # as an owner of the team", func(ctx context.Context, args []string) error {
			w, err := a.chosenWorkspace(ctx, args)
			if err != nil {
				return err
			}
			return a.submit(ctx, job.Submission{Stop: []string{w.name}})
		})
	return c
}

func (a *app) newWorkspaceDelete() *cobra.Command {
	var confirmed bool
	c := command("delete [PERSON]", "Delete your workspace, with its home folder",
		"mezzo workspace delete --yes\nmezzo workspace delete bob --yes    # as an owner of the team",
		func(ctx context.Context, args []string) error {
			w, err := a.chosenWorkspace(ctx, args)
			if err != nil {
				return err
			}
			if !confirmed {
				return fmt.Errorf("this deletes the files in %s for good; to go ahead, add --yes", homeOf(w.person))
			}
			return w.delete(ctx)
		})
	c.Flags().BoolVar(&confirmed, "yes", false, "confirm that the files are deleted for good")
	return c
}

// delete stops the job, purges it, and then deletes its home volume. Stopping is a separate step because it's slow, and
// Ctrl-C is ignored once the purge begins.
func (w workspace) delete(ctx context.Context) error {
	stop := job.Submission{Stop: []string{w.name}}
	if err := w.app.submit(ctx, stop); err != nil {
		return err
	}
	volumes, err := w.app.client.Volumes(ctx)
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // Ctrl-C must not leave the home volume behind without its job
	stop.Purge = true
	if err := w.app.submit(ctx, stop); err != nil {
		return err
	}
	homes := map[string]bool{}
	for _, v := range volumes {
		homes[v.Name] = homes[v.Name] || slices.Contains(v.Jobs, w.name) && strings.HasSuffix(v.Name, w.name)
	}
	for _, v := range volumes {
		if !homes[v.Name] && !homes[job.RetiredFrom(v.Name)] { // a move leaves a retired copy behind
			continue
		}
		if _, err := w.app.client.DeleteVolume(ctx, job.VolumeRequest{Volume: v.Name, On: v.Host}); err != nil {
			return fmt.Errorf("delete the home: %w; to try again: mezzo job volume delete %s --yes", err, v.Name)
		}
		warn("%s: its files are deleted as soon as %s answers", v.Name, v.Host)
	}
	return nil
}
