package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
	"github.com/mezzo-cluster/mezzo/sdk/plugintest"
)

func newPluginVerify(o *cli.Options) *cobra.Command {
	configured, kind, plain := "", "", false
	var labels map[string]string
	var driver string
	var networks []string
	cmd := &cobra.Command{
		Use: "verify BINARY", Short: "Run the conformance tests against a plugin", Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Starts a plugin as a daemon would and checks that it follows its contract: good and bad configurations, normal calls,
repeated and cancelled calls, crashes, bad input, and leftovers. For a failed check it shows what the plugin did, what the
contract says, and which page describes it.

If the plugin's config block has required settings, pass a configuration file with --config. Some isolators need root.`,
		Example: "  mezzo plugin verify bin/allocator-drf\n  mezzo plugin verify --config configs/local.hcl bin/authorizer-opa\n" +
			"  mezzo plugin verify --label tier=web --network none bin/isolator-cni\n" +
			"  mezzo plugin verify --config agent.hcl --driver rclone bin/volume-dvdcli",
		RunE: func(cmd *cobra.Command, a []string) error {
			t, err := verification(cmd.Context(), a[0], kind, configured, plain)
			if err != nil {
				return err
			}
			t.Labels, t.Networks = labels, networks
			if driver != "" {
				t.Driver = driver
			}
			progress := &verifyProgress{w: cmd.ErrOrStderr(), quiet: o.Output == "json"}
			results, err := plugintest.Verify(cmd.Context(), t, progress)
			if err != nil {
				return err
			}
			return verified(o, cmd.OutOrStdout(), a[0], results)
		},
	}
	cmd.Flags().StringVar(&configured, "config", "", "configuration `FILE` that has a block for this plugin")
	cmd.Flags().StringVar(&kind, "kind", "", "`KIND` to test, if the plugin has several")
	cmd.Flags().StringToStringVar(&labels, "label", nil, "add a label to the tasks in an isolator's checks, `KEY=VALUE` (repeatable)")
	cmd.Flags().Lookup("label").DefValue = "" // or the help shows []
	cmd.Flags().StringVar(&driver, "driver", "", "`NAME` of the driver whose volumes a volume plugin mounts (default: the first in its plugin block)")
	cmd.Flags().StringArrayVar(&networks, "network", nil, "make the tasks in an isolator's checks request the network `NAME` (repeatable)")
	tlsFlag(cmd, &plain)
	return cmd
}

// tlsFlag adds the --tls flag, for a plugin that is started without a plugin block.
func tlsFlag(cmd *cobra.Command, plain *bool) {
	cmd.Flags().Func("tls", "`MODE`: auto, or off for a plugin without TLS", func(text string) error {
		*plain = text == "off"
		if text != "off" && text != "auto" {
			return fmt.Errorf("must be auto or off")
		}
		return nil
	})
}

// verification returns the options for testing a plugin, with its configuration from file.
func verification(ctx context.Context, binary, kind, file string, plain bool) (plugintest.Options, error) {
	binary, err := filepath.Abs(binary)
	if err != nil {
		return plugintest.Options{}, err
	}
	block, err := blockOf(binary, file)
	if err != nil {
		return plugintest.Options{}, err
	}
	block.Plain = block.Plain || plain
	d, err := plugin.Inspect(ctx, plugin.Options{Logger: slog.New(slog.DiscardHandler)}, plugin.Spec{
		Name: filepath.Base(binary), Binary: binary, Plain: block.Plain,
	})
	if err != nil {
		return plugintest.Options{}, err
	}
	if kind == "" && len(d.Kinds) > 0 {
		kind = d.Kinds[0]
	}
	t := plugintest.Options{Kind: kind, Binary: binary, Plain: block.Plain}
	if len(block.Drivers) > 0 && block.Drivers[0] != "*" {
		t.Driver = block.Drivers[0]
	}
	if block.Config == nil {
		return t, nil
	}
	data, err := block.Config.JSON(d.Schema)
	t.Config = string(data)
	return t, err
}

// blockOf returns the plugin's block in a configuration file. If file is empty, so is the block.
func blockOf(binary, file string) (plugin.Spec, error) {
	if file == "" {
		return plugin.Spec{}, nil
	}
	settings, err := config.Load(file)
	if err != nil {
		return plugin.Spec{}, err
	}
	specs, err := admin.AllSpecs(settings)
	if err != nil {
		return plugin.Spec{}, err
	}
	var others []string
	for _, s := range specs {
		others = append(others, fmt.Sprintf("%s %q is %s", s.Kind, s.Name, cmp.Or(s.Binary, "any file named "+s.Kind+"-"+s.Name)))
		if s.Binary == binary || s.Source != nil && filepath.Base(binary) == s.Kind+"-"+s.Name {
			return s, nil
		}
	}
	return plugin.Spec{}, fmt.Errorf("%s has no plugin block for %s; a block's program is its binary, or KIND-NAME in plugin_dir. It has: %s",
		file, binary, strings.Join(others, "; "))
}

// verifyProgress prints the result of each check as it ends.
type verifyProgress struct {
	w     io.Writer
	quiet bool
}

// Begin implements plugintest.Reporter.
func (*verifyProgress) Begin(string) {}

// End implements plugintest.Reporter.
func (p *verifyProgress) End(r plugintest.Result) {
	if p.quiet {
		return
	}
	verdict := "ok"
	switch {
	case r.Skipped != "":
		verdict = "skipped: " + r.Skipped
	case !r.Passed():
		verdict = "FAILED"
	}
	fmt.Fprintf(p.w, "%-50s %6s  %s\n", r.Check, r.Took.Round(time.Millisecond), verdict)
	for _, line := range r.Report() {
		fmt.Fprintf(p.w, "    %s\n", strings.ReplaceAll(line, "\n", "\n    "))
	}
}

// verified prints a summary. It returns an error if a check failed.
func verified(o *cli.Options, w io.Writer, binary string, results []plugintest.Result) error {
	passed, failed, skipped := 0, 0, 0
	for _, r := range results {
		switch {
		case r.Skipped != "":
			skipped++
		case r.Passed():
			passed++
		default:
			failed++
		}
	}
	err := o.Print(w, cli.Rows{
		Notes:  unchecked(results),
		Header: []string{"plugin", "passed", "failed", "skipped"},
		Cells:  [][]string{{binary, fmt.Sprint(passed), fmt.Sprint(failed), fmt.Sprint(skipped)}},
		Value:  map[string]any{"plugin": binary, "passed": passed, "failed": failed, "skipped": skipped, "checks": results},
	})
	if err == nil && failed > 0 {
		return cli.ExitError(cli.ExitFailed)
	}
	return err
}

// unchecked returns a note for each reason why checks that apply to the plugin were skipped.
func unchecked(results []plugintest.Result) (notes []string) {
	for _, why := range []struct{ mark, advice string }{
		{"--label", "The plugin claimed no container. Pass the label that it looks for, and a file with its block: --label KEY=VALUE --config FILE."},
		{"root on Linux", "They need root on Linux."},
	} {
		n := 0
		for _, r := range results {
			if strings.Contains(r.Skipped, why.mark) {
				n++
			}
		}
		if n > 0 {
			notes = append(notes, fmt.Sprintf("\nAbilities that the plugin declares were NOT checked (skipped checks: %d).\n%s", n, why.advice))
		}
	}
	return notes
}
