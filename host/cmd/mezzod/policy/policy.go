// Package policy implements the `mezzo policy` commands, and the policy checks that `mezzo team` runs before a change.
//
// Only mezzod imports it.
package policy

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer/policytools"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
)

type policies struct {
	*cli.Options
	config string
	// shared is set if the tools should use the cluster's shared teams and, by default, its pushed policies.
	shared bool
}

// NewCommand returns `mezzo policy`.
func NewCommand(o *cli.Options) *cobra.Command {
	p := &policies{Options: o}
	cmd := &cobra.Command{
		Use: "policy", Short: "Test, check, explain and push policies", GroupID: "check",
		Long: `Tests and checks access policies without a cluster. Pass files or folders with Rego policies, or use --config to check the
policies of an existing configuration. In a cluster with shared policies, push applies a folder on all machines.`,
	}
	cmd.PersistentFlags().StringVar(&p.config, "config", "", "use the authorizer from this configuration `FILE`, and its policies unless you pass others")
	for _, tool := range []*cobra.Command{newPolicyTest(p), newPolicyCheck(p), newPolicyCoverage(p), newPolicyExplain(p), newPolicyDiff(p)} {
		tool.Flags().BoolVar(&p.shared, "shared", false, "use the cluster's shared teams, and its pushed policies unless you pass others")
		cmd.AddCommand(tool)
	}
	cmd.AddCommand(newPolicyPush(p), newPolicyPull(p), newPolicyHistory(p), newPolicyRollback(p))
	return cmd
}

// use starts the authorizer, and calls f with the authorizer's tools and the paths made absolute. The doing argument is
// a progress message, which is printed if the work takes more than a second.
func (p *policies) use(cmd *cobra.Command, paths []string, doing string, f func(ctx context.Context, t *policytools.Tools, paths []string) error) error {
	if p.config == "" && len(paths) == 0 && !p.shared {
		return cli.UsageError{Err: fmt.Errorf("no policies given: pass a file or folder, --shared, or --config FILE")}
	}
	spec, documents, err := p.toolSetup(cmd, paths)
	if err != nil {
		return err
	}
	absolute := make([]string, len(paths))
	for i, path := range paths {
		if absolute[i], err = filepath.Abs(path); err != nil {
			return err
		}
	}
	if p.Output != "json" {
		told := time.AfterFunc(time.Second, func() { fmt.Fprintf(cmd.ErrOrStderr(), "%s...\n", doing) })
		defer told.Stop()
	}
	return policytools.WithTools(cmd.Context(), spec, func(t *policytools.Tools) error { return f(cmd.Context(), t, absolute) }, documents...)
}

var toolsFolder = regexp.MustCompile(`/\S*/` + policyset.ToolsFolder + `/`)

// short makes the paths in text relative to the current folder, or to the folder of the pushed policies.
func short(text string) string {
	text = toolsFolder.ReplaceAllString(text, "")
	dir, err := os.Getwd()
	if err != nil || dir == "/" {
		return text
	}
	return strings.ReplaceAll(text, dir+"/", "")
}

func indented(w io.Writer, text string) {
	for line := range strings.Lines(short(text)) {
		fmt.Fprintf(w, "    %s", line)
	}
	fmt.Fprintln(w)
}
