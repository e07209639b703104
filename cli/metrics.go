package cli

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
)

func newMetrics(o *Options) *cobra.Command {
	agent := ""
	cmd := &cobra.Command{
		Use: "metrics [TEXT...]", Short: "Show the metrics of a master or an agent", GroupID: "check", Args: Args(cobra.ArbitraryArgs),
		Long:    "Shows the metrics that have Mesos's names, or only those whose name contains one of the texts.",
		Example: "  mezzo metrics\n  mezzo metrics tasks_ cpus_ --watch\n  mezzo metrics --agent web-3.example -o json",
	}
	AskAgent(cmd, &agent)
	return o.Listing(cmd, func(ctx context.Context, c *client.Client, texts []string) (Rows, error) {
		all := map[string]float64{}
		at, err := FindAgent(ctx, c, agent)
		if err == nil {
			err = c.GetJSON(ctx, at, "/metrics/snapshot", &all)
		}
		maps.DeleteFunc(all, func(name string, _ float64) bool {
			return len(texts) > 0 && !slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(name, text) })
		})
		return metricRows(all), err
	})
}

// metricRows puts the names last. Some are so long that padding the others to match would make every line wrap.
func metricRows(all map[string]float64) Rows {
	r := Rows{Header: []string{"value", "name"}, Empty: "No metrics match.", Value: all}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		value := strings.TrimSuffix(strings.TrimRight(strconv.FormatFloat(all[name], 'f', 6, 64), "0"), ".")
		r.Cells = append(r.Cells, []string{value, name})
	}
	return r
}
