package main

import (
	"context"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/policy"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/teamfile"
)

// warnOfRunningTasks warns if the plan revokes a right that running tasks or stored jobs use. Tasks keep the right until they end.
func (c *teamCluster) warnOfRunningTasks(ctx context.Context, o *cli.Options, plan *teamfile.Plan) {
	if c.api == nil || !plan.ChangesTeams() {
		return
	}
	refused, _ := policy.NewlyRefused(ctx, o, c.documents, plan.Teams) // only needed for a warning
	for _, text := range refused {
		plan.Warnf("%s", text)
	}
}
