package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/test/helptest"
)

// An error about arguments shows which ones the command needs.
func TestMissingArguments(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"exec web ls -l":    "go after --",
		"run --mem 1G true": "number of MB",
		"cp web:x -":        "standard input or output",
	} {
		root := newRoot()
		root.SetArgs(strings.Fields(line))
		if err := root.Execute(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", line, err)
		}
	}
}

func TestHelp(t *testing.T) {
	t.Parallel()
	helptest.Fits(t, newRoot)
	helptest.Examples(t, newRoot)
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
