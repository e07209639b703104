package status

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// readNetwork adds the cluster network's report, if there is one and the user may read it.
func (s *clusterStatus) readNetwork(ctx context.Context, c *client.Client) error {
	d, err := replica.Client{Masters: c.Client}.Get(ctx, document.Key{Owner: clusternet.Name, Name: clusternet.ReportName})
	if isRefusal(err) {
		return nil
	}
	if err != nil || d.Version == 0 {
		return err
	}
	var report clusternet.Report
	if err := json.Unmarshal(d.Data, &report); err != nil {
		report.Problems = []string{fmt.Sprintf("its report is damaged: %v", err)}
	}
	for _, problem := range report.Problems {
		s.problem(true, "network: "+problem)
	}
	for _, warning := range report.Warnings {
		s.Warnings = append(s.Warnings, "network: "+warning)
	}
	return nil
}
