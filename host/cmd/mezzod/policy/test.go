package policy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer/policytools"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// testedJSON is the output of `mezzo policy test -o json`.
type testedJSON struct {
	Passed  int        `json:"passed"`
	Failed  int        `json:"failed"`
	Skipped int        `json:"skipped"`
	Tests   []testJSON `json:"tests"`
}

type testJSON struct {
	Name     string        `json:"name"`
	Result   string        `json:"result"` // passed, failed, skipped
	File     string        `json:"file,omitempty"`
	Line     int           `json:"line,omitempty"`
	Duration time.Duration `json:"duration"` // in nanoseconds
	Output   string        `json:"output,omitempty"`
}

func newPolicyTest(p *policies) *cobra.Command {
	run, verbose := "", false
	cmd := &cobra.Command{
		Use: "test [PATH]...", Short: "Run policy tests",
		Long: `Runs policy tests: rules whose names begin with test_, in files named *_test.rego next to the
policies. For a failed test it shows the condition that failed, the values in it, and the test's
output.

Exit codes: 0 all tests passed, 1 a test failed or there are no tests, 2 invalid usage.`,
		Example: "  mezzo policy test ./policies\n  mezzo policy test --config /etc/mezzo/master.hcl\n  mezzo policy test --run root ./policies",
		RunE: func(cmd *cobra.Command, paths []string) error {
			o, err := testOptions(run)
			if err != nil {
				return err
			}
			return p.use(cmd, paths, "Running tests", func(ctx context.Context, t *policytools.Tools, paths []string) error {
				o.Paths = paths
				report, err := t.Test(ctx, o)
				if err != nil {
					return err
				}
				return p.tested(cmd.OutOrStdout(), report, o.Run, verbose)
			})
		},
	}
	cmd.Flags().StringVar(&run, "run", "", "run only tests whose full name matches this `REGEXP`")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show passed tests and their output, too")
	return cmd
}

func testOptions(run string) (contract.TestOptions, error) {
	if _, err := regexp.Compile(run); err != nil {
		return contract.TestOptions{}, cli.UsageError{Err: fmt.Errorf("--run: %w", err)}
	}
	return contract.TestOptions{Run: run}, nil
}

// tested prints the results. It returns an error if a test failed or there are no tests.
func (p *policies) tested(w io.Writer, report contract.TestReport, run string, verbose bool) error {
	out := testedJSON{Tests: []testJSON{}}
	var took time.Duration
	for _, r := range report.Results {
		x := testJSON{Name: r.Name, File: r.Location.File, Line: r.Location.Line, Duration: r.Duration, Output: r.Output}
		switch {
		case r.Skipped:
			x.Result = "skipped"
			out.Skipped++
		case r.Passed:
			x.Result = "passed"
			out.Passed++
		default:
			x.Result = "failed"
			out.Failed++
		}
		took += r.Duration
		out.Tests = append(out.Tests, x)
		if p.Output != "json" && (verbose || x.Result != "passed") {
			x.write(w)
		}
	}
	err := p.Print(w, cli.Rows{
		Header: []string{"tests", "passed", "failed", "skipped", "took"},
		Cells: [][]string{{
			fmt.Sprint(len(out.Tests)), fmt.Sprint(out.Passed), fmt.Sprint(out.Failed), fmt.Sprint(out.Skipped), took.Round(time.Microsecond).String(),
		}},
		Value: out,
	})
	switch {
	case err != nil:
		return err
	case out.Failed > 0:
		return cli.ExitError(cli.ExitFailed)
	case len(out.Tests) == 0 && run != "":
		return fmt.Errorf("no test matches %q", run)
	case len(out.Tests) == 0:
		return errors.New("no tests found; tests are rules whose names begin with test_, in files named *_test.rego next to the policies")
	}
	return nil
}

// write prints the test's result and output.
func (x testJSON) write(w io.Writer) {
	verdict := map[string]string{"passed": "ok  ", "failed": "FAIL", "skipped": "skip"}[x.Result]
	fmt.Fprintf(w, "%s  %s  %s:%d  %s\n", verdict, x.Name, short(x.File), x.Line, x.Duration.Round(time.Microsecond))
	if x.Output != "" {
		indented(w, x.Output)
	}
}
