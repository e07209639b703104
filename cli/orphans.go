package cli

import (
	"context"

	"github.com/mezzo-cluster/mezzo/host/client"
)

// orphan is a task in the output of `mezzo ps --orphans -o json`.
type orphan struct {
	ID        string `json:"id"`
	Framework string `json:"framework_id"`
	Agent     string `json:"agent_id"`
	Resources struct {
		CPUs float64 `json:"cpus"`
		Mem  float64 `json:"mem"`
	} `json:"resources"`
}

// orphanRows lists the tasks that belong to no framework. It shows full IDs, because `mezzo kill` needs them.
func orphanRows(ctx context.Context, c *client.Client) (Rows, error) {
	var answer struct {
		Orphans []orphan `json:"orphans"`
	}
	if err := c.GetJSON(ctx, nil, "/orphans", &answer); err != nil {
		return Rows{}, err
	}
	r := Rows{
		Header: []string{"id", "framework", "agent", "cpus", "mem (MB)"}, Value: answer.Orphans,
		Empty: "No orphans. Only those who may read the master's log can see them.",
	}
	for _, o := range answer.Orphans {
		r.Cells = append(r.Cells, []string{o.ID, o.Framework, o.Agent, client.Amount(o.Resources.CPUs), client.Amount(o.Resources.Mem)})
	}
	if len(r.Cells) > 0 {
		r.Notes = []string{"To kill one: mezzo kill ID --framework FRAMEWORK"}
	}
	return r, nil
}
