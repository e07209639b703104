package main

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
)

// A plugin's trouble, however long, stands below the table.
func TestPluginRows(t *testing.T) {
	t.Parallel()
	long := "policies/authz.rego:7: rego_parse_error: " + strings.Repeat("unexpected token ", 20) + "\n\tallow if {"
	var b strings.Builder
	_ = new(cli.Options).Print(&b, pluginRows([]plugin.Status{
		{Kind: "authorizer", Name: "opa", State: "failed", Error: long}, {Kind: "allocator", Name: "drf", State: "ready", Warnings: []string{"a warning"}},
	}))
	out := b.String()
	table, notes, _ := strings.Cut(out, "\n\n")
	if strings.Contains(table, "rego") || len(strings.Split(table, "\n")) != 3 || notes != `authorizer "opa": `+long+"\n\n"+`allocator "drf": warning: a warning`+"\n" {
		t.Errorf("%s", out)
	}
}
