package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	pluginauthorizer "github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer"
)

// Rules that are added to the shipped policies. Both let a guest see every tenth task. Only the first can become a predicate.
const (
	guestRules = `package mezzo.authz
allow if {
	input.action == "view_framework"
	input.subject.principal == "guest"
}
allow if {
	input.action == "view_task"
	input.subject.principal == "guest"
	%s
}
`
	pushdownRule = `endswith(input.object.id, "0")`
	batchRule    = `regex.match("0$", input.object.id)`
)

func newAuthorizer(r *report, bin *string) *cobra.Command {
	cmd := &cobra.Command{Use: "authorizer", Short: "Measure how long it takes to select the tasks that one user may see", Args: cobra.NoArgs}
	objects := fullAgentsFlag(cmd, "objects", 100_000)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		m, err := filledMaster(*objects)
		if err != nil {
			return err
		}
		figures := []figure{{key: "pushdown_ms", unit: "ms", target: "60"}, {key: "batch_ms", unit: "ms", target: "1500"}}
		for i, rule := range []string{pushdownRule, batchRule} {
			if figures[i].value, err = filterTime(cmd.Context(), *bin, rule, m.State(), *objects/10); err != nil {
				return err
			}
		}
		return r.print([]string{
			fmt.Sprintf("%d tasks, authorizer opa in its own process, nothing cached in the host, median of 5", *objects),
			"configs/policies, and a rule with " + pushdownRule + " or " + batchRule,
		}, figures)
	}
	return cmd
}

// filterTime returns how many milliseconds the master takes to select the guest's tasks.
func filterTime(ctx context.Context, bin, rule string, s *master.State, want int) (float64, error) {
	dir, err := os.MkdirTemp("", "mezzo-bench-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	if err := errors.Join(os.CopyFS(dir, os.DirFS(filepath.Join(bin, "..", "configs", "policies"))),
		os.WriteFile(filepath.Join(dir, "guest.rego"), fmt.Appendf(nil, guestRules, rule), 0o644), os.Chmod(dir, 0o755)); err != nil {
		return 0, err
	}
	p, err := newPluginProcess(ctx, bin, fmt.Sprintf("plugin \"authorizer\" \"opa\" {\n  config {\n    policies = %q\n  }\n}\n", dir)+
		`plugin "allocator" "drf" {}`) // a master's configuration needs one
	if err != nil {
		return 0, err
	}
	defer p.close()
	control := auth.NewControl(pluginauthorizer.New(p.host.Of("authorizer")[0]))
	return medianOf5(func() error {
		v, err := view.New(ctx, control, auth.Principal{Name: "guest"}, s)
		if err != nil {
			return err
		}
		if n := len(slices.Collect(v.Tasks(ctx, "", s.Tasks))); v.Err() == nil && n != want {
			return fmt.Errorf("the guest sees %d tasks, want %d", n, want)
		}
		return v.Err()
	})
}

// medianOf5 returns how many milliseconds a function takes.
func medianOf5(do func() error) (float64, error) {
	times := make([]float64, 5)
	for i := range times {
		began := time.Now()
		if err := do(); err != nil {
			return 0, err
		}
		times[i] = time.Since(began).Seconds() * 1000
	}
	slices.Sort(times)
	return times[len(times)/2], nil
}
