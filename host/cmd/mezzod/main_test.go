package main

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/helptest"
)

// An error about arguments shows which ones the command needs.
func TestMissingArguments(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"plugin reload allocator":        "usage: mezzo plugin reload KIND NAME",
		"log-level info":                 `"info" is not one of normal, debug, requests`,
		"migrate master d --work_dir=/x": "go after --",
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

func TestCommandsWithConfigurationsTakeVariables(t *testing.T) {
	t.Parallel()
	for _, path := range append([]string{"policy check", "policy explain", "plugin verify"}, configured...) {
		if c, rest, err := newRoot().Find(strings.Fields(path)); err != nil || len(rest) > 0 || c.Flag("var") == nil || c.Flag("var-file") == nil {
			t.Errorf("mezzo %s has no --var: %v", path, err)
		}
	}
}
