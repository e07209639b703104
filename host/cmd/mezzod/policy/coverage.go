package policy

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer/policytools"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// coverageJSON is the output of `mezzo policy coverage -o json`.
type coverageJSON struct {
	Percent float64            `json:"percent"`
	Files   []fileCoverageJSON `json:"files"`
}

type fileCoverageJSON struct {
	File       string      `json:"file"`
	Percent    float64     `json:"percent"`
	NotCovered []linesJSON `json:"not_covered"`
}

type linesJSON struct {
	First int `json:"first"`
	Last  int `json:"last"`
}

func newPolicyCoverage(p *policies) *cobra.Command {
	run, least := "", 0.0
	cmd := &cobra.Command{
		Use: "coverage [PATH]...", Short: "Show policy lines that tests don't cover",
		Long: `Runs policy tests and shows how much of each file they cover, and which lines they miss. All tests
must pass.

Exit codes: 0 success, 1 a test failed or coverage is below --min, 2 invalid usage.`,
		Example: "  mezzo policy coverage ./policies\n  mezzo policy coverage --min 90 --config /etc/mezzo/master.hcl",
		RunE: func(cmd *cobra.Command, paths []string) error {
			o, err := testOptions(run)
			if err != nil {
				return err
			}
			if least < 0 || least > 100 {
				return cli.UsageError{Err: fmt.Errorf("--min must be from 0 to 100, not %v", least)}
			}
			return p.use(cmd, paths, "Running tests", func(ctx context.Context, t *policytools.Tools, paths []string) error {
				o.Paths = paths
				report, err := t.Coverage(ctx, o)
				if err != nil {
					return err
				}
				return p.covered(cmd.OutOrStdout(), report, least)
			})
		},
	}
	cmd.Flags().StringVar(&run, "run", "", "run only tests whose full name matches this `REGEXP`")
	cmd.Flags().Float64Var(&least, "min", 0, "exit with 1 if coverage is below this `PERCENTAGE`")
	return cmd
}

func (p *policies) covered(w io.Writer, report contract.CoverageReport, least float64) error {
	out := coverageJSON{Percent: report.Percent, Files: []fileCoverageJSON{}}
	r := cli.Rows{Header: []string{"file", "coverage", "lines not covered"}, Empty: "No policies found."}
	for _, f := range report.Files {
		x := fileCoverageJSON{File: f.File, Percent: f.Percent, NotCovered: []linesJSON{}}
		lines := make([]string, 0, len(f.NotCovered))
		for _, l := range f.NotCovered {
			x.NotCovered = append(x.NotCovered, linesJSON(l))
			text := fmt.Sprint(l.First)
			if l.Last > l.First {
				text = fmt.Sprintf("%d-%d", l.First, l.Last)
			}
			lines = append(lines, text)
		}
		out.Files = append(out.Files, x)
		r.Cells = append(r.Cells, []string{short(f.File), percent(f.Percent), strings.Join(lines, ", ")})
	}
	if len(report.Files) > 1 {
		r.Cells = append(r.Cells, []string{"all", percent(report.Percent), ""})
	}
	r.Value = out
	if err := p.Print(w, r); err != nil {
		return err
	}
	if report.Percent < least {
		return fmt.Errorf("coverage is %s, below the minimum of %s", percent(report.Percent), percent(least))
	}
	return nil
}

func percent(p float64) string { return fmt.Sprintf("%.1f%%", p) }
