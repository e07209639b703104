package policy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer/policytools"
	"github.com/mezzo-cluster/mezzo/host/internal/policydiff"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// RefusedTasks checks the running tasks against the shared policies and the given teams. It returns a message for each
// group of tasks that couldn't start again.
func RefusedTasks(ctx context.Context, o *cli.Options, documents replica.Client, teams team.Document) (texts []string, _ error) {
	shared := &policyCluster{documents: documents}
	if err := shared.load(ctx); err != nil || shared.Files == nil {
		return nil, err
	}
	data, _ := json.Marshal(teams) // can't fail: only strings and bools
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
				g.Principal, cli.Count(g.Count, "running task"), g.Example.Object, g.Reason)))
		}
	}
	return texts, err
}
