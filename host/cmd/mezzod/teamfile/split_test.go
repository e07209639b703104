package teamfile_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/teamfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
)

const machinesHalf = `variable "zone" {}

locals {
  lead    = "alice"
  members = [local.lead, "bob"]
  key     = file("/etc/only-on-machines")
}

# Kept with its comment.
machines "all" {
  agent { attributes = { zone = var.zone } }
}
`

func split(t *testing.T, source string) (*teamfile.File, string, error) {
	t.Helper()
	f, err := clusterfile.Parse("cluster.hcl", []byte(source))
	if err != nil {
		t.Fatal(err)
	}
	return teamfile.Split("cluster.hcl", f)
}

func TestSplitTakesTheTeamsOutOfTheText(t *testing.T) {
	t.Parallel()
	teams, text, err := split(t, "admins = [\"root\"]\n\n"+machinesHalf+"\n# The shop.\nteam \"web\" {\n  members = local.members\n}\n")
	if err != nil {
		t.Fatal(err)
	}
	if text != machinesHalf {
		t.Errorf("the stored text is\n%s", text)
	}
	if !slices.Equal(teams.Teams["web"].Members, []string{"alice", "bob"}) || !slices.Equal(teams.Admins, []string{"root"}) {
		t.Errorf("the teams are %+v", teams)
	}
}

func TestSplitLeavesAFileWithoutTeamsAlone(t *testing.T) {
	t.Parallel()
	if teams, text, err := split(t, machinesHalf); teams != nil || text != machinesHalf || err != nil {
		t.Errorf("got %+v, %q, %v", teams, text, err)
	}
}

func TestSplitRefusesUnknownBlocks(t *testing.T) {
	t.Parallel()
	if _, _, err := split(t, "\nmachine \"all\" {}\n"); err == nil || !strings.Contains(err.Error(), "cluster.hcl:2") {
		t.Errorf("got %v", err)
	}
}
