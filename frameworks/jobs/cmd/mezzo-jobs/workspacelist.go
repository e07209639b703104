package main

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// listedWorkspace is a row of `mezzo workspace list`.
type listedWorkspace struct {
	Person string  `json:"person"`
	Job    string  `json:"job"`
	Image  string  `json:"image"`
	CPUs   float64 `json:"cpus"`
	Mem    float64 `json:"mem"`
	GPUs   float64 `json:"gpus"`
	State  string  `json:"state"`
}

func newWorkspaceList(a *app) *cobra.Command {
	return command("list", "List the team's workspaces", "mezzo workspace list", func(ctx context.Context, _ []string) error {
		all, err := listWorkspaces(ctx, a)
		if err != nil {
			return err
		}
		return a.show(all, func() {
			if len(all) == 0 {
				say("No workspaces. Start one with `mezzo workspace start --image IMAGE`.")
			}
			table("PERSON IMAGE CPUS MEM GPUS STATE", all, func(w listedWorkspace) []any {
				return []any{cmp.Or(w.Person, "-"), w.Image, w.CPUs, w.Mem, w.GPUs, w.State}
			})
		})
	})
}

func listWorkspaces(ctx context.Context, a *app) ([]listedWorkspace, error) {
	var jobs []api.Status
	if err := a.client.Get(ctx, "/v1/jobs", &jobs); err != nil {
		return nil, err
	}
	all := []listedWorkspace{}
	for _, j := range jobs {
		if j.Name != job.WorkspaceName(j.Person) {
			continue
		}
		s, spec, err := workspace{app: a, person: j.Person, name: j.Name}.find(ctx)
		if errors.Is(err, errNoWorkspace) { // it has just been deleted
			continue
		} else if err != nil {
			return nil, err
		}
		settings := settingsOf(spec)
		all = append(all, listedWorkspace{j.Person, j.Name, settings.image, settings.cpus, settings.mem, settings.gpus, workspaceState(s)})
	}
	return all, nil
}

// workspaceState says whether a workspace runs, and otherwise why not.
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
