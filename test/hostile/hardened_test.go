//go:build linux

package hostile

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// harden gives a site the limits of configs/hardened.hcl, except for those that it sets itself. All else keeps its default.
func harden(t *testing.T, s cluster.Site) cluster.Site {
	t.Helper()
	source, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "configs", "hardened.hcl"))
	file, problems := hclsyntax.ParseConfig(source, "hardened.hcl", hcl.InitialPos)
	if err != nil || problems.HasErrors() {
		t.Fatal(err, problems)
	}
	for _, block := range file.Body.(*hclsyntax.Body).Blocks {
		if to := map[string]*string{"master": &s.Master, "agent": &s.Agent}[block.Type]; to != nil {
			for name, attribute := range block.Body.Attributes {
				if (name == "max_agent_share" || strings.HasSuffix(name, "_per_principal")) && !strings.Contains(*to, name) {
					*to += "\n" + string(attribute.Range().SliceBytes(source))
				}
			}
		} else if slices.Equal(block.Labels, []string{"isolator", "cgroups"}) && s.Isolator == "" {
			s.Isolator = string(block.Body.Blocks[0].Range().SliceBytes(source))
		}
	}
	return s
}
