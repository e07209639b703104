//go:build linux

package jobs

import (
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestLeaderUpdatesTheShippedPolicies(t *testing.T) {
	t.Parallel()
	s, folder := startSharedSite(t), t.TempDir()
	shipped, err := policystore.Shipped()
	must(t, err)
	earlier := maps.Clone(shipped)
	earlier["images.rego"] += "\n# as in an earlier release\n"
	must(t, earlier.Write(folder))
	says(t, s.as("operator", "policy", "push", folder, "--yes"), 0)
	state, err := policystore.Load(t.Context(), s.documents, "opa")
	must(t, err)
	following := policystore.Following{Releases: []policystore.Release{policystore.ReleaseOf("v0.3.9", earlier)}, Updated: "v0.3.9"}
	_, err = s.documents.Write(t.Context(), "", state.Follow(following))
	must(t, err)

	for ctx := s.patience(); !maps.Equal(state.Files, shipped); {
		must(t, backoff.Sleep(ctx, 200*time.Millisecond))
		state, err = policystore.Load(ctx, s.documents, "opa")
		must(t, err)
	}
	says(t, s.as("operator", "policy", "history"), 0, "Mezzo "+version.Source, "update the shipped policies")
	says(t, s.as("operator", "policy", "push", folder, "--yes"), 0, "would undo", "images.rego", "already has these files")
}

func TestRulesForThePoliciesGuardTheirReleases(t *testing.T) {
	t.Parallel()
	s, folder := startSharedSite(t), filepath.Join(t.TempDir(), "policies")
	must(t, os.CopyFS(folder, os.DirFS("../../configs/policies")))
	cluster.Write(t, folder, "site.rego", `package mezzo.authz
allow if [input.subject.principal, input.object.path == "/documents/opa/policies"] in {["alice", true], ["bob", false]}`)
	says(t, s.as("operator", "policy", "push", folder, "--yes"), 0)
	state, err := policystore.Load(t.Context(), s.documents, "opa")
	must(t, err)
	write := func(name string) error {
		masters, err := leader.New(leader.Config{Masters: []string{s.Address}, Principal: name, Secret: name + "-secret"})
		must(t, err)
		defer masters.Close()
		_, err = replica.Client{Masters: masters}.Write(t.Context(), "", state.Follow(policystore.Following{Updated: version.Source}))
		return err
	}
	if err := write("bob"); !leader.IsStatus(err, http.StatusForbidden) {
		t.Errorf("somebody who may write all documents but the policies got %v", err)
	}
	must(t, write("alice"))
}
