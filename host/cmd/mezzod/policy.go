package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer"
)

// policies has the flags that all policy commands share.
type policies struct {
	*cli.Options
	config string
}

func newPolicy(o *cli.Options) *cobra.Command {
	p := &policies{Options: o}
	cmd := &cobra.Command{
		Use: "policy", Short: "Test, check and explain policies", GroupID: "check",
		Long: `Tests and checks access policies without a cluster. Pass files or folders with Rego policies, or use --config to check the
policies of an existing configuration.`,
	}
	cmd.PersistentFlags().StringVar(&p.config, "config", "", "use the authorizer from this configuration `FILE`, and its policies unless you pass others")
	cmd.AddCommand(newPolicyTest(p), newPolicyCheck(p), newPolicyCoverage(p), newPolicyExplain(p), newPolicyDiff(p))
	return cmd
}

// use starts the authorizer and calls f with its tools and the absolute paths. If it takes longer than a second, use
// prints what it is doing.
func (p *policies) use(cmd *cobra.Command, paths []string, doing string, f func(ctx context.Context, t *authorizer.Tools, paths []string) error) error {
	spec, err := p.authorizer(paths)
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
	return authorizer.WithTools(cmd.Context(), spec, func(t *authorizer.Tools) error { return f(cmd.Context(), t, absolute) })
}

// authorizer returns the authorizer in --config, or authorizer-opa.
func (p *policies) authorizer(paths []string) (plugin.Spec, error) {
	settings := &config.Settings{Plugins: []config.Plugin{{Kind: "authorizer", Name: "opa"}}}
	if p.config == "" && len(paths) == 0 {
		return plugin.Spec{}, cli.UsageError{Err: fmt.Errorf("no policies given: pass a file or folder, or --config FILE")}
	}
	if p.config != "" {
		var err error
		if settings, err = config.Load(p.config); err != nil {
			return plugin.Spec{}, err
		}
	}
	specs, err := admin.AllSpecs(settings)
	if err != nil {
		return plugin.Spec{}, err
	}
	for _, s := range specs {
		if s.Kind != "authorizer" {
			continue
		}
		if p.config == "" {
			s.Config = nil // it has no config block
		}
		return s, nil
	}
	return plugin.Spec{}, fmt.Errorf("%s has no authorizer", p.config)
}

// short makes the paths in a text relative to the current folder.
func short(text string) string {
	dir, err := os.Getwd()
	if err != nil || dir == "/" {
		return text
	}
	return strings.ReplaceAll(text, dir+"/", "")
}

// indented writes a text with each line indented, and an empty line after it.
func indented(w io.Writer, text string) {
	for line := range strings.Lines(short(text)) {
		fmt.Fprintf(w, "    %s", line)
	}
	fmt.Fprintln(w)
}

// count returns "1 warning", "2 warnings" and so on.
func count(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}
