package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
)

// verbosities names the levels of package telemetry.
var verbosities = []string{telemetry.Normal: "normal", telemetry.Debug: "debug", telemetry.Requests: "requests"}

// askDaemon gets a path from the leading master, or from the daemon that --agent names.
func askDaemon(ctx context.Context, o *cli.Options, agent, path string) ([]byte, error) {
	c, err := o.Client()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	at, err := cli.FindAgent(ctx, c, agent)
	if err != nil {
		return nil, err
	}
	return c.Get(ctx, at, path)
}

func newLogLevel(o *cli.Options) *cobra.Command {
	agent, lasts := "", 10*time.Minute
	cmd := &cobra.Command{
		Use: "log-level [normal|debug|requests]", Short: "Show a daemon's log level, or raise it for a while", GroupID: "check",
		ValidArgs: verbosities, Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Shows or changes how much a master or an agent logs. normal is what its configuration says, debug adds details, and requests
also adds every HTTP request. The daemon goes back to normal by itself.`,
		Example: "  mezzo log-level\n  mezzo log-level debug --for 5m\n  mezzo log-level normal",
		RunE: func(cmd *cobra.Command, a []string) error {
			path := "/logging/toggle"
			if len(a) > 0 {
				path += fmt.Sprintf("?level=%d&duration=%dns", slices.Index(verbosities, a[0]), lasts)
			}
			answer, err := askDaemon(cmd.Context(), o, agent, path)
			if err != nil {
				return err
			}
			var now uint32
			if err := json.Unmarshal(answer, &now); err != nil {
				return fmt.Errorf("decode the log level: %w", err)
			}
			name := verbosities[min(now, telemetry.Requests)]
			if o.Output == "json" {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(map[string]any{"level": now, "name": name})
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), name)
			return err
		},
	}
	cmd.Flags().DurationVar(&lasts, "for", lasts, "go back to normal after this `DURATION`")
	cli.AskAgent(cmd, &agent)
	return cmd
}

func newProfile(o *cli.Options) *cobra.Command {
	agent, file, seconds := "", "", 10
	cmd := &cobra.Command{
		Use: "profile cpu|heap|allocs|goroutine|trace", Short: "Save a profile of a master or an agent", GroupID: "check",
		ValidArgs: []string{"cpu", "heap", "allocs", "goroutine", "trace"}, Args: cli.Args(cobra.ExactArgs(1)),
		Long:    "Saves where a daemon spends its time or memory, and prints the file's name. Open it with `go tool pprof`, or a trace\nwith `go tool trace`.",
		Example: "  mezzo profile heap\n  mezzo profile cpu --seconds 1 --file busy.pprof",
		RunE: func(cmd *cobra.Command, a []string) error {
			path := "/debug/pprof/" + strings.Replace(a[0], "cpu", "profile", 1)
			if a[0] == "cpu" || a[0] == "trace" {
				path += fmt.Sprint("?seconds=", seconds)
				cmd.PrintErrf("mezzo: recording for %d s\n", seconds)
			}
			profile, err := askDaemon(cmd.Context(), o, agent, path)
			if err != nil {
				return err
			}
			file = cmp.Or(file, a[0]+".pprof")
			if err := os.WriteFile(file, profile, 0o600); err != nil {
				return fmt.Errorf("save the profile: %w", err)
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), file)
			return err
		},
	}
	cmd.Flags().StringVar(&file, "file", "", "`FILE` to write (default: cpu.pprof, heap.pprof and so on)")
	cmd.Flags().IntVar(&seconds, "seconds", seconds, "record cpu or trace for `N` seconds")
	cli.AskAgent(cmd, &agent)
	return cmd
}
