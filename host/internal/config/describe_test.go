package config_test

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/pluginblock"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

func TestDescribe(t *testing.T) {
	t.Parallel()
	got := pluginblock.Describe("isolator", "p", config.Everything())
	for _, want := range []string{
		"plugin \"isolator\" \"p\" {\n  config {\n",
		"    # About every.\n    # duration; at least \"1s\"\n    # every = \"1m30s\"\n",
		"    # size = \"64MiB\"\n",
		"    # one of \"pack\", \"spread\"\n    # mode = \"pack\"\n",
		"    # list of whole number; at most 3\n",
		"    # a secret\n",
		"    # One.\n    # block; at most one\n    # single {\n",
		"      # string; required\n      # name = ...\n",
		"    # labelled \"ZONE\" {\n",
	} {
		if !strings.Contains(got, strings.ReplaceAll(want, "# a secret", "# string; matches [0-9]+; a secret")) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	// With its blanks filled in, the description is a configuration that the schema accepts.
	filled := strings.ReplaceAll(got, "= ...", "= \"x\"")
	s, err := config.Load(config.Write(t, "good.hcl", "agent {\n work_dir = \"/x\"\n masters = [\"a:1\"]\n}\n"+filled))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Plugins[0].JSON(config.Everything()); err != nil {
		t.Error(err)
	}
	if got := pluginblock.Describe("isolator", "p", &pluginv1.Block{}); got != "plugin \"isolator\" \"p\" {\n}\n" {
		t.Errorf("got %q", got)
	}
}
