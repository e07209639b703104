package command

import (
	"context"
	"encoding/json"
	"os"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// newUsageRecords returns the hidden command that `mezzo usage` runs. Its argument is the query string for GET /v1/usage.
func (a *app) newUsageRecords() *cobra.Command {
	c := command("usage-records QUERY", "Print the usage of jobs for another command", "", func(ctx context.Context, args []string) error {
		var report job.UsageReport
		if err := a.client.Get(ctx, "/v1/usage?"+args[0], &report); err != nil {
			return err
		}
		return json.NewEncoder(os.Stdout).Encode(report)
	})
	c.Hidden = true
	return c
}
