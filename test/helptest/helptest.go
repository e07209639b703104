// Package helptest checks the help of a program's commands.
package helptest

import (
	"bytes"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

var (
	// exampleCall matches a call of mezzo in a line of shell, and shellWord one of its arguments.
	exampleCall = regexp.MustCompile(`(?m)(?:^ +|[|&] |sudo )mezzo((?:'[^']*'|"[^"]*"|\\\n|[^|&;<>#\n])*)`)
	shellWord   = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s\\])+`)
)

// Examples checks that every command has examples, and that those of the program's own commands have valid flags and arguments.
func Examples(t *testing.T, newRoot func() *cobra.Command) {
	t.Helper()
	for all := newRoot().Commands(); len(all) > 0; all = append(all[1:], all[0].Commands()...) {
		calls := exampleCall.FindAllStringSubmatch(all[0].Example, -1)
		if len(calls) == 0 && !all[0].HasSubCommands() && !all[0].Hidden && !all[0].DisableFlagParsing {
			t.Errorf("%s has no example", all[0].CommandPath())
		}
		for _, call := range calls {
			words := shellWord.FindAllString(strings.ReplaceAll(call[1], "$!", "1"), -1)
			for i := range words {
				words[i] = strings.Trim(words[i], `'"`)
			}
			cmd, rest, err := newRoot().Find(words)
			if !cmd.HasParent() && !slices.ContainsFunc(cmd.Commands(), isDelegated) {
				continue // mezzod lacks the commands of mezzo
			}
			if err = errors.Join(err, cmd.ParseFlags(rest), cmd.ValidateArgs(cmd.Flags().Args()), cmd.ValidateRequiredFlags()); err != nil {
				t.Errorf("mezzo%s: %v", call[1], err)
			}
		}
	}
}

func isDelegated(c *cobra.Command) bool { return c.DisableFlagParsing }

// Fits checks that the help of every command fits into a terminal with 100 columns.
func Fits(t *testing.T, newRoot func() *cobra.Command) {
	t.Helper()
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
		if c.DisableFlagParsing { // another parser prints its help
			return
		}
		var out bytes.Buffer
		c.SetOut(&out)
		if err := c.Help(); err != nil {
			t.Error(err)
		}
		for line := range strings.Lines(out.String()) {
			if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 100 {
				t.Errorf("%s --help has a line with %d characters: %s", c.CommandPath(), n, line)
			}
		}
		for _, sub := range c.Commands() {
			check(sub)
		}
	}
	check(newRoot())
}
