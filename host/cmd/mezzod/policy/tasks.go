package policy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer/policytools"
	"github.com/mezzo-cluster/mezzo/host/internal/policydiff"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// RefusedTasks checks the running tasks against the shared policies and the given teams. It returns a message for each
// group of tasks that couldn't start again.
func RefusedTasks(ctx context.Context, o *cli.Options, documents replica.Client, teams team.Document) ([]string, error) {
	r, err := withTeams(ctx, documents, teams, func(_ *policyCluster, d *policydiff.Diff) (policydiff.Report, error) {
		d.Tasks(ctx, func() (io.ReadCloser, error) { return (&policies{Options: o}).launches(ctx) })
		return d.Finish(ctx)
	})
	if err == nil && r.TasksError != "" {
		err = errors.New(r.TasksError)
	}
	return refusals(r), err
}

// NewlyRefused returns a message for each group of running tasks and stored jobs that can start with the cluster's teams, but
// couldn't with the given ones. There is also one if the schedulers can't be asked.
func NewlyRefused(ctx context.Context, o *cli.Options, documents replica.Client, teams team.Document) ([]string, error) {
	r, err := withTeams(ctx, documents, teams, func(c *policyCluster, d *policydiff.Diff) (policydiff.Report, error) {
		return c.since(ctx, d, func() error {
			(&policies{Options: o}).audit(ctx, d)
			return nil
		})
	})
	texts := refusals(r)
	if r.JobsError != "" {
		texts = append(texts, "stored jobs weren't checked: "+cli.Escape(r.JobsError))
	}
	return texts, err
}

// withTeams calls compare with a Diff for the shared policies and the given teams. Without shared policies, the report is empty.
func withTeams(
	ctx context.Context, documents replica.Client, teams team.Document,
	compare func(*policyCluster, *policydiff.Diff) (policydiff.Report, error),
) (r policydiff.Report, _ error) {
	shared := &policyCluster{documents: documents}
	if err := shared.load(ctx); err != nil || shared.Files == nil {
		return r, err
	}
	data, _ := json.Marshal(teams) // can't fail: only strings and bools
	err := shared.withTools(ctx, shared.Files, data, func(t *policytools.Tools) error {
		d, err := policydiff.New(ctx, t, nil)
		if err == nil {
			r, err = compare(shared, d)
		}
		return err
	})
	return r, err
}

func refusals(r policydiff.Report) (texts []string) {
	for _, g := range r.Tasks.Groups {
		if g.Change == authorizer.NewlyDenied {
			texts = append(texts, cli.Escape(fmt.Sprintf("%s has %s that couldn't start again, such as %s: %s. To end the right now, stop the job",
				g.Principal, cli.Count(g.Count, "running task"), g.Example.Object, g.Reason)))
		}
	}
	for _, g := range r.Jobs.Groups {
		if g.Change == authorizer.NewlyDenied {
			texts = append(texts, cli.Escape(fmt.Sprintf("%s has %s that couldn't start again (%s): %s",
				g.Principal, cli.Count(g.Count, "stored job"), strings.Join(g.Jobs, ", "), g.Reason)))
		}
	}
	return texts
}

// since calls fill, and returns the report of d. That leaves out what the cluster's shared policies and teams have changed already.
func (c *policyCluster) since(ctx context.Context, d *policydiff.Diff, fill func() error) (r policydiff.Report, err error) {
	ran := false
	run := func() {
		if ran, err = true, fill(); err == nil {
			r, err = d.Finish(ctx)
		}
	}
	if teams, unknown := c.documents.Get(ctx, replica.Teams); unknown == nil && c.Files != nil {
		_ = c.withTools(ctx, c.Files, teams.Data, func(current *policytools.Tools) error { // broken policies must stay replaceable
			if _, broken := policydiff.New(ctx, current, nil); broken == nil {
				d.Since(current, nil)
				run()
			}
			return nil
		})
	}
	if !ran {
		run()
	}
	return r, err
}

// audit adds the running tasks and the stored jobs to d.
func (p *policies) audit(ctx context.Context, d *policydiff.Diff) {
	d.Tasks(ctx, func() (io.ReadCloser, error) { return p.launches(ctx) })
	d.Jobs(ctx, func() ([]group.StoredJob, error) { return p.storedJobs(ctx) })
}

// storedJobs returns the jobs of all teams. There are none if no scheduler is listed or named, and none answers beside a master.
func (p *policies) storedJobs(ctx context.Context) (jobs []group.StoredJob, _ error) {
	c, err := p.Client()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	schedulers := group.Client{Login: c.Client}
	apis := strings.Fields(strings.ReplaceAll(os.Getenv("MEZZO_SCHEDULER"), ",", " "))
	if len(apis) == 0 {
		apis, _ = schedulers.Listed(ctx) // a cluster may have no list
	}
	guessed := len(apis) == 0
	if guessed {
		apis, _ = schedulers.Find(ctx) // without a master, the running tasks have an error
	}
	var failure error
	for _, api := range apis {
		switch err := schedulers.Get(ctx, api, group.LaunchesPath, &jobs); {
		case err == nil:
			return jobs, nil
		case group.Answered(err), !guessed && failure == nil:
			failure = err
		}
	}
	return nil, failure
}
