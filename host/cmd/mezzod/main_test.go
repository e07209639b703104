package main

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/internal/version"
)

// An error about arguments shows which ones the command needs.
func TestMissingArguments(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"plugin reload allocator":        "usage: mezzo plugin reload KIND NAME",
		"log-level info":                 `"info" is not one of normal, debug, requests`,
		"exec web ls -l":                 "go after --",
		"migrate master d --work_dir=/x": "go after --",
		"run --mem 1G true":              "number of MB",
		"cp web:x -":                     "standard input or output",
	} {
		root := newRoot()
		root.SetArgs(strings.Fields(line))
		if err := root.Execute(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", line, err)
		}
	}
}

// The help of every command fits into a terminal with 100 columns.
func TestHelpFits(t *testing.T) {
	t.Parallel()
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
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

func TestVersionFlag(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"--version", "-v", "--version extra"} {
		var out bytes.Buffer
		root := newRoot()
		root.SetOut(&out)
		root.SetArgs(strings.Fields(line))
		if err := root.Execute(); err != nil || out.String() != "mezzo "+version.Mezzo()+" (API of Mesos "+version.Mesos+")\n" {
			t.Errorf("%s: got %q, %v", line, &out, err)
		}
	}
}
