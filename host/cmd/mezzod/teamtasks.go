package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/teamfile"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer/policytools"
	"github.com/mezzo-cluster/mezzo/host/internal/policydiff"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// warnOfRunningTasks adds the running tasks that use a right which a plan takes away. They keep it until they end.
func (c *teamCluster) warnOfRunningTasks(ctx context.Context, o *cli.Options, plan *teamfile.Plan) {
	if c.api == nil || !plan.ChangesTeams() {
		return
	}
	refused, _ := c.refusedTasks(ctx, o, plan.Teams) // it's only for a warning
	for _, text := range refused {
		plan.Warnf("%s", text)
	}
}

// refusedTasks describes the running tasks that the shared policies would refuse with some teams, in one text for each reason.
func (c *teamCluster) refusedTasks(ctx context.Context, o *cli.Options, teams team.Document) (texts []string, _ error) {
	shared := &policyCluster{documents: c.documents}
	if err := shared.load(ctx); err != nil || shared.Files == nil {
		return nil, err
	}
	data, _ := json.Marshal(teams) // it has only strings and bools
	var report policydiff.Report
	err := shared.withTools(ctx, shared.Files, data, func(t *policytools.Tools) error {
		diff, err := policydiff.New(ctx, t, nil)
		if err != nil {
			return err
		}
		diff.Tasks(ctx, func() (io.ReadCloser, error) { return (&policies{Options: o}).launches(ctx) })
		report, err = diff.Finish(ctx)
		return err
	})
	if err == nil && report.TasksError != "" {
		err = errors.New(report.TasksError)
	}
	for _, g := range report.Tasks.Groups {
		if g.Change == authorizer.NewlyDenied {
			texts = append(texts, cli.Escape(fmt.Sprintf("%s has %s that couldn't start again, such as %s: %s. To end the right now, stop the job",
				g.Principal, count(g.Count, "running task"), g.Example.Object, g.Reason)))
		}
	}
	return texts, err
}
