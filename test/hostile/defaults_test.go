//go:build linux

package hostile

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// defaults are the settings that the release gives a machine from `mezzo cluster init`.
type defaults struct {
	// settings holds the lines of the "master" and "agent" blocks, keyed by block name and then by setting name.
	settings map[string]map[string]string
	// plugins holds the volume and isolator plugins, except for isolator-cluster and isolator-gpu.
	plugins []pluginBlock
}

type pluginBlock struct{ kind, name, config string }

var newMachine struct {
	once sync.Once
	defaults
}

// withDefaults gives a site the settings and plugins of a new machine, except for those that the site sets itself.
//
// It leaves out the "cluster" network. The tenants in these tests run frameworks, so they're allowed to use the machine's
// network, which parallel tests share. The protections of the "cluster" network are tested in test/network.
func withDefaults(t *testing.T, s cluster.Site) cluster.Site {
	t.Helper()
	newMachine.once.Do(func() { newMachine.defaults = readDefaults(t) })
	if len(newMachine.plugins) == 0 {
		t.Fatal("the settings of a new machine are unknown")
	}
	for block, to := range map[string]*string{"master": &s.Master, "agent": &s.Agent} {
		for name, line := range newMachine.settings[block] {
			if !strings.Contains(*to, name) {
				*to += "\n" + line
			}
		}
	}
	own := s.Isolators
	s.NoIsolator = true // don't add isolator-cgroups twice: newMachine.plugins already includes it
	s.Isolators = func(c *cluster.Cluster) (blocks string) {
		var more string
		if own != nil {
			more = own(c)
		}
		for _, p := range newMachine.plugins {
			if !strings.Contains(more, `"`+p.kind+`" "`+p.name+`"`) {
				blocks += c.Plugin(p.kind, p.name, p.config)
			}
		}
		return blocks + more
	}
	return s
}

// readDefaults sets up a cluster in a network of its own, reads its files, and removes it.
func readDefaults(t *testing.T) defaults {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "machine")
	machine := cluster.NewDaemon(t, "machine", t.TempDir(), "cluster", "init", "--address", "127.0.0.1", "--dir", dir, "--foreground")
	machine.Through = []string{"unshare", "--net", "sh", "-c", `ip link set lo up && exec "$@"`, "sh"}
	machine.Env = []string{"MEZZO_CONFIG_DIR=" + t.TempDir()}
	machine.Start()
	defer func() {
		leave := exec.Command("nsenter", "--net", "--target", fmt.Sprint(machine.PID()),
			filepath.Join(cluster.Suite.Bin, "mezzo"), "cluster", "leave", "--dir", dir, "--force", "--yes")
		leave.Env = cluster.Environment()
		if out, err := leave.CombinedOutput(); err != nil {
			t.Errorf("mezzo cluster leave: %v: %s", err, out)
		}
		machine.Wait()
	}()
	cluster.Eventually(t, "the cluster is ready", func() error {
		if !strings.Contains(machine.Output(), "The cluster is ready") {
			return errors.New("not yet")
		}
		return nil
	})

	d := defaults{settings: map[string]map[string]string{}}
	d.read(t, filepath.Join(dir, "master.hcl"))
	d.read(t, filepath.Join(dir, "agent.hcl"))
	return d
}

func (d *defaults) read(t *testing.T, path string) {
	t.Helper()
	member, err := clusterfile.MemberOf(path)
	if member == nil {
		t.Fatalf("%s doesn't follow the cluster's file: %v", path, err)
	}
	source, err := member.Defaults()
	file, problems := hclsyntax.ParseConfig(source, path, hcl.InitialPos)
	if err != nil || problems.HasErrors() {
		t.Fatal(err, problems)
	}
	for _, block := range file.Body.(*hclsyntax.Body).Blocks {
		switch {
		case block.Type != "plugin":
			d.settings[block.Type] = map[string]string{}
			for name, attribute := range block.Body.Attributes {
				if name != "resources" { // each test cluster sets its own
					d.settings[block.Type][name] = string(attribute.Range().SliceBytes(source))
				}
			}
		case block.Labels[0] == "volume" || block.Labels[0] == "isolator" && !slices.Contains([]string{"cluster", "gpu"}, block.Labels[1]):
			body := source[block.OpenBraceRange.End.Byte:block.CloseBraceRange.Start.Byte]
			d.plugins = append(d.plugins, pluginBlock{block.Labels[0], block.Labels[1], string(body)})
		}
	}
}
