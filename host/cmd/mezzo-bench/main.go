// Command mezzo-bench measures Mezzo. It is a program of its own so that the host doesn't link the benchmarks.
// docs/benchmarks.md explains the figures.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := newRoot().ExecuteContext(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mezzo-bench:", err)
		os.Exit(1)
	}
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use: "mezzo-bench", Short: "Measure Mezzo on this machine", SilenceErrors: true, SilenceUsage: true,
		Long: `Measures Mezzo's masters and job scheduler on this machine, with simulated agents. Each benchmark
starts its own cluster in a temporary folder, and removes it afterward. Baselines are measured in the
same run.`,
	}
	output := root.PersistentFlags().StringP("output", "o", "table", "output format: table or json (a single object)")
	bin := root.PersistentFlags().String("bin", "bin", "folder that contains the Mezzo binaries")
	r := &report{output: output, w: os.Stdout}
	root.AddCommand(newMaster(r, bin), newAgents(r, bin), newFailover(r, bin))
	root.AddCommand(newPlacement(r, bin), newArray(r, bin), newTrace(r, bin))
	return root
}

// progress says what a long benchmark is doing.
func progress(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }

// report prints figures.
type report struct {
	output *string
	w      io.Writer
}

// figure is one measured number.
type figure struct {
	key, unit string
	value     any
	// target is what is to be reached, empty for none.
	target string
}

// print writes the figures, and the configuration they were measured under.
func (r *report) print(configuration []string, figures []figure) error {
	if *r.output == "json" {
		out := map[string]any{"configuration": configuration}
		for _, f := range figures {
			out[f.key] = f.value
		}
		e := json.NewEncoder(r.w)
		e.SetIndent("", "  ")
		return e.Encode(out)
	}
	for _, c := range configuration {
		fmt.Fprintln(r.w, c)
	}
	t := table.NewWriter()
	t.SetOutputMirror(r.w)
	t.SetStyle(table.StyleLight)
	t.AppendHeader(table.Row{"figure", "value", "unit", "to reach"})
	for _, f := range figures {
		t.AppendRow(table.Row{f.key, show(f.value), f.unit, f.target})
	}
	t.Render()
	return nil
}

func show(v any) string {
	switch v := v.(type) {
	case float64:
		return fmt.Sprintf("%.2f", v)
	case quantiles:
		return fmt.Sprintf("p50 %.2f, p99 %.2f", v.P50, v.P99)
	}
	return fmt.Sprint(v)
}
