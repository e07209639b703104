package policy

import (
	"context"
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer/policytools"
	"github.com/mezzo-cluster/mezzo/host/internal/policydiff"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// review shows what the policies would change, and returns an error if they must not be pushed. The authorizer's tools
// receive the policies as a shared document, so they see exactly what the daemons will see.
func (x *push) review(ctx context.Context) error {
	teams, err := x.cluster.documents.Get(ctx, replica.Teams)
	if err != nil {
		return err
	}
	return x.cluster.withTools(ctx, x.files, teams.Data, func(t *policytools.Tools) error {
		if err := x.verify(ctx, t); err != nil {
			return err
		}
		x.showFiles()
		if err := x.compare(ctx, t); err != nil {
			return err
		}
		for _, w := range policystore.Grants(x.files) {
			x.warn(w)
		}
		for _, name := range x.cluster.NewlyEdited(x.files) {
			x.warn(name + " is edited, so it replaces this release's rules, and upgrades won't update it.")
		}
		if x.cluster.recovering {
			return nil
		}
		return x.cluster.checkLockOut(ctx, t, x.sender)
	})
}

// verify checks the policies and runs their tests.
func (x *push) verify(ctx context.Context, t *policytools.Tools) error {
	if err := x.cluster.checkSettings(t); err != nil {
		return err
	}
	warnings, err := x.check(ctx, t)
	if err != nil {
		return err
	}
	report, err := t.Test(ctx, contract.TestOptions{})
	if err != nil {
		return err
	}
	passed, failed := 0, 0
	for _, r := range report.Results {
		if r.Passed {
			passed++
		} else if !r.Skipped {
			failed++
			testJSON{Name: r.Name, Result: "failed", File: r.Location.File, Line: r.Location.Line, Duration: r.Duration, Output: r.Output}.write(x.text())
		}
	}
	switch {
	case failed > 0 && !x.cluster.recovering:
		return fmt.Errorf("%s failed, so nothing was changed", cli.Count(failed, "test"))
	case failed > 0:
		x.warn(cli.Count(failed, "test") + " failed. With --recover, that doesn't stop the push.")
	}
	x.sayf("Checked revision %s: %s, %s passed.\n", x.result.Revision, cli.Count(warnings, "warning"), cli.Count(passed, "test"))
	return nil
}

// check shows the findings, and returns the number of warnings.
func (x *push) check(ctx context.Context, t *policytools.Tools) (warnings int, _ error) {
	findings, err := t.Check(ctx, contract.CheckRequest{})
	if err != nil {
		return 0, err
	}
	sources := map[string][]string{}
	for _, f := range findings {
		if f.Severity == contract.SeverityWarning {
			warnings++
		}
		x.sayf("%s\n", diagnostic(f, sources))
	}
	if warnings < len(findings) {
		return 0, fmt.Errorf("the policies have %s, so nothing was changed", cli.Count(len(findings)-warnings, "error"))
	}
	return warnings, nil
}

func (x *push) showFiles() {
	if x.cluster.Files == nil {
		x.sayf("This is the first push, with %s. It replaces the folder of policies on each machine.\n", cli.Count(len(x.files), "file"))
		return
	}
	var lines []string
	for _, f := range x.result.Files {
		lines = append(lines, fmt.Sprintf("  %-7s  %s", f.Change, cli.Escape(f.File)))
	}
	for _, line := range x.section("Files", lines, len(lines)) {
		x.sayf("%s", line)
	}
}

// compare prints the same report as `mezzo policy diff`.
func (x *push) compare(ctx context.Context, t *policytools.Tools) error {
	tasks := !x.cluster.recovering
	d, err := policydiff.New(ctx, t, nil)
	if err != nil {
		return err
	}
	r, err := x.cluster.since(ctx, d, func() error { return x.fill(x.cmd, d, x.logs, tasks) })
	if err != nil {
		return err
	}
	if r.Revision != x.result.Revision {
		return errors.New("the authorizer's tools checked other policies than those to push; pass the master's configuration with --config")
	}
	x.result.Diff = &r
	for _, line := range x.reportLines(r, len(x.logs) > 0, tasks) {
		x.sayf("%s", line)
	}
	if r.TasksError != "" {
		x.warn("Running tasks weren't audited: " + r.TasksError)
	}
	if r.JobsError != "" {
		x.warn("Stored jobs weren't audited: " + r.JobsError)
	}
	return nil
}

func (x *push) warn(text string) {
	x.result.Warnings = append(x.result.Warnings, text)
	fmt.Fprintln(x.cmd.ErrOrStderr(), "Warning: "+cli.Escape(text))
}
