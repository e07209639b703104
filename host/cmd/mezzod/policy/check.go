package policy

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer/policytools"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// findingJSON is an error or warning in the output of `mezzo policy check -o json`.
type findingJSON struct {
	Severity contract.Severity `json:"severity"`
	File     string            `json:"file,omitempty"`
	Line     int               `json:"line,omitempty"`
	Column   int               `json:"column,omitempty"`
	Code     string            `json:"code"`
	Message  string            `json:"message"`
}

// checkedJSON is the output of `mezzo policy check -o json`.
type checkedJSON struct {
	Errors   int           `json:"errors"`
	Warnings int           `json:"warnings"`
	Findings []findingJSON `json:"findings"`
}

func newPolicyCheck(p *policies) *cobra.Command {
	strict := false
	cmd := &cobra.Command{
		Use: "check [PATH]...", Short: "Find errors and likely mistakes in policies",
		Long: `Compiles policies and shows errors and likely mistakes with their lines: actions and fields that don't exist, unused
variables and imports, and rules that make requests slow.

Exit codes: 0 no errors, 1 errors (or warnings, with --strict), 2 invalid usage.`,
		Example: "  mezzo policy check ./policies\n  mezzo policy check --strict --config /etc/mezzo/master.hcl",
		RunE: func(cmd *cobra.Command, paths []string) error {
			return p.use(cmd, paths, "Checking policies", func(ctx context.Context, t *policytools.Tools, paths []string) error {
				findings, err := t.Check(ctx, contract.CheckRequest{Paths: paths})
				if err != nil {
					return err
				}
				return p.checked(cmd.OutOrStdout(), findings, strict)
			})
		},
	}
	cmd.Flags().BoolVar(&strict, "strict", false, "exit with 1 for warnings, too")
	return cmd
}

// checked prints the findings. It returns an error if there are errors, or with strict, warnings.
func (p *policies) checked(w io.Writer, findings []contract.Finding, strict bool) error {
	out := checkedJSON{Findings: []findingJSON{}}
	sources := map[string][]string{}
	for _, f := range findings {
		if f.Severity == contract.SeverityError {
			out.Errors++
		} else {
			out.Warnings++
		}
		out.Findings = append(out.Findings, findingJSON{
			Severity: f.Severity, File: f.Location.File, Line: f.Location.Line, Column: f.Location.Column, Code: f.Code, Message: f.Message,
		})
		if p.Output != "json" {
			fmt.Fprintf(w, "%s\n\n", diagnostic(f, sources))
		}
	}
	err := p.Print(w, cli.Rows{
		Empty: fmt.Sprintf("%s, %s.", cli.Count(out.Errors, "error"), cli.Count(out.Warnings, "warning")), Value: out,
	})
	if err == nil && (out.Errors > 0 || strict && out.Warnings > 0) {
		return cli.ExitError(cli.ExitFailed)
	}
	return err
}

// diagnostic returns a finding with its source line. sources caches the lines of each file.
func diagnostic(f contract.Finding, sources map[string][]string) hclfile.Diagnostic {
	d := hclfile.Diagnostic{
		File: short(f.Location.File), Line: f.Location.Line, Column: max(1, f.Location.Column), Width: 1,
		Summary: string(f.Severity), Detail: fmt.Sprintf("%s [%s]", short(f.Message), f.Code),
	}
	lines, read := sources[f.Location.File]
	if !read {
		data, err := os.ReadFile(f.Location.File)
		if err == nil {
			lines = strings.Split(string(data), "\n")
		}
		sources[f.Location.File] = lines // nil if the file can't be read; the finding is then shown without its line
	}
	if d.Line > 0 && d.Line <= len(lines) {
		d.Source = strings.TrimRight(lines[d.Line-1], "\r")
	}
	return d
}
