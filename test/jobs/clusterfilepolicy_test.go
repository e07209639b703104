//go:build linux

package jobs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// clusterFileRules give bob only the document, and alice the attributes, too. They allow the job schedulers everything.
const clusterFileRules = `package mezzo.authz

allow if input.subject.claims["mezzo.scheduler"] == "true"

allow if {
	input.subject.principal in {"alice", "bob"}
	input.action == "get_endpoint_with_path"
	input.object.path == "/documents/mezzo/cluster"
}

allow if {
	input.subject.principal == "alice"
	input.action == "change_cluster"
	startswith(object.get(input.object, "path", "agent.attributes."), "agent.attributes.")
}
`

// writeClusterFile replaces the document of the cluster's file, or deletes it if d is nil.
func (s *sharedSite) writeClusterFile(name, secret string, d any) error {
	masters, err := leader.New(leader.Config{Masters: []string{s.Address}, Principal: name, Secret: secret})
	must(s.T, err)
	defer masters.Close()
	stored, err := s.documents.Get(s.T.Context(), replica.ClusterFile)
	must(s.T, err)
	data, err := json.Marshal(d)
	must(s.T, err)
	change := document.Change{Key: replica.ClusterFile, Replaces: stored.Version, Audience: document.Cluster, Data: data, Delete: d == nil}
	_, err = replica.Client{Masters: masters}.Write(s.T.Context(), "", change)
	return err
}

func TestPoliciesGuardTheClusterFile(t *testing.T) {
	t.Parallel()
	s, folder := startSharedSite(t), filepath.Join(t.TempDir(), "policies")
	says(t, s.apply("admins = [\"operator\"]\nteam \"shop\" {}", "--yes"), 0)
	must(t, os.CopyFS(folder, os.DirFS("../../configs/policies")))
	cluster.Write(t, folder, "site.rego", clusterFileRules)
	says(t, s.as("operator", "policy", "push", folder, "--yes"), 0)

	revision := func(number int, agent string) clusterfile.Revision {
		return clusterfile.Revision{Number: number, Text: fmt.Sprintf("machines \"all\" {\n agent {\n%s\n}\n}", agent)}
	}
	first, pool, size := revision(1, ""), revision(2, `attributes = { pool = "cad" }`), revision(2, `max_output_size = "1MiB"`)
	assigned := func(r clusterfile.Revision, machines ...string) clusterfile.Document {
		return clusterfile.Document{Current: first, Assignments: []clusterfile.Assignment{{Revision: r, Machines: machines}}}
	}
	for i, c := range []struct {
		who      string
		document any
		status   int
	}{
		{team.Scheduler, clusterfile.Document{Current: first}, http.StatusForbidden},
		{"shop", clusterfile.Document{Current: first}, http.StatusForbidden},
		{"operator", "no document", http.StatusBadRequest},
		{"operator", assigned(revision(2, "{"), "a:1"), http.StatusBadRequest},
		{"operator", assigned(revision(2, strings.Repeat("#", 300<<10)), "a:1"), http.StatusRequestEntityTooLarge},
		{"operator", clusterfile.Document{Current: first}, 0},
		{"bob", clusterfile.Document{Current: first}, http.StatusForbidden},
		{"alice", clusterfile.Document{Current: size}, http.StatusForbidden},
		{"alice", clusterfile.Document{Current: first, Proposal: &clusterfile.Proposal{Revision: size}}, http.StatusForbidden},
		{"alice", assigned(size, "a:1"), http.StatusForbidden},
		{"alice", nil, http.StatusForbidden},
		{"alice", assigned(pool, "a:1"), 0},
		{"alice", assigned(pool, "a:1", "b:1"), 0},
		{"alice", clusterfile.Document{Current: pool}, 0},
		{"alice", clusterfile.Document{Current: pool, Lease: &clusterfile.Lease{ID: "x"}}, 0},
	} {
		secret := c.who + "-secret"
		if c.who == team.Scheduler || c.who == "shop" {
			secret = team.Secret([]byte(strings.Repeat("5a", 32)), c.who)
		}
		if err := s.writeClusterFile(c.who, secret, c.document); (err != nil || c.status != 0) && !leader.IsStatus(err, c.status) {
			t.Errorf("write %d by %s: got %v, want the status %d", i, c.who, err, c.status)
		}
	}
	var records []string
	for line := range strings.Lines(s.Master.Output()) {
		if strings.Contains(line, "audit") && strings.Contains(line, "alice") && !strings.Contains(line, "not authorized") {
			records = append(records, line)
		}
	}
	if len(records) != 1 || !strings.Contains(records[0], "CHANGE_CLUSTER") || !strings.Contains(records[0], "agent.attributes.pool") {
		t.Errorf("want one audit record of alice's change, got %q", records)
	}
}
