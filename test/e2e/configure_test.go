//go:build linux

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestConfigurationGuide(t *testing.T) {
	t.Parallel()
	new(cluster.Cluster).FollowTutorial(t, "reference/configuration.md", []string{"Variables", "Override settings on one machine"})
}

// On every reload, a master sets its variables from its flags again, and rereads the --var-file.
func TestVariablesSurviveReload(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	config := filepath.Join(c.Dir, "master.hcl")
	text, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	const drf = `plugin "allocator" "drf" {`
	cluster.Write(t, c.Dir, "master.hcl", "variable \"seconds\" { type = number }\nvariable \"unit\" {}\n"+
		strings.Replace(string(text), drf, drf+"\n  timeout = \"${var.seconds}${var.unit}\"", 1))
	flags := []string{"--var", "seconds=30", "--var-file", cluster.Write(t, c.Dir, "master.vars", `unit = "s"`)}
	mustSay(t, c.Mezzo("config", "validate", config), 1, "Pass --var seconds=VALUE")
	saysAll(t, c.Mezzo(append([]string{"config", "show", config}, flags...)...), 0, `drf.timeout = "30s"`, "var.seconds from --var", "drf.config.fairness_exclude = ")

	c.Master.End(syscall.SIGTERM)
	c.Master.Args = append(c.Master.Args, flags...)
	c.Master.Start()
	c.Wait()
	ready(t, c.Address, "allocator", 0)
	mustSay(t, c.Mezzo("plugin", "reload", "allocator", "drf"), 0)
	cluster.Write(t, c.Dir, "master.vars", `unit = "x"`)
	mustSay(t, c.Mezzo("plugin", "reload", "allocator", "drf"), 1, `"30x" is not a duration`)
}
