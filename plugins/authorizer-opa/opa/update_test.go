package opa

import (
	"context"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// recorder is a fake of the host's document store. It keeps each write.
type recorder struct {
	documents document.Set
	writes    int
}

func (r *recorder) Write(_ context.Context, changes ...document.Change) (uint64, error) {
	r.writes++
	for _, c := range changes {
		r.documents[c.Key] = document.Document{Key: c.Key, Version: c.Replaces + 1, Data: c.Data}
	}
	return 0, nil
}

func TestUpdateIsCheckedWithTheSitesFiles(t *testing.T) {
	t.Parallel()
	current, err := policystore.Shipped()
	if err != nil {
		t.Fatal(err)
	}
	earlier := maps.Clone(current) // a release without rules for monitoring
	delete(earlier, "monitoring.rego")
	delete(earlier, "monitoring_test.rego")
	earlier["images.rego"] += "\n# earlier\n"
	earlier["dropped.rego"] = "package mezzo.authz\nis_dropped := true"
	earlier["lockout.rego"] = "package mezzo.authz\nlet_in := true"
	for name, c := range map[string]struct {
		own   policyset.Set
		cause string
	}{
		"good":   {policyset.Set{"own.rego": "package mezzo.authz\ndeny contains \"no\" if input.object.count > 99"}, ""},
		"broken": {policyset.Set{"own.rego": "package mezzo.authz\ndeny contains \"no\" if not is_dropped"}, "own.rego:2"},
		"lockout": {policyset.Set{"own.rego": "package mezzo.authz\nlet_in if false\ndeny contains \"no\" if not let_in"},
			"admin would be locked"},
		"test": {policyset.Set{
			"own.rego": "package mezzo.authz\nlet_in if false", "own_test.rego": "package own\ntest_it if data.mezzo.authz.let_in",
		}, "test_it would fail"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			files, store := maps.Clone(earlier), &recorder{documents: document.Set{document.Teams(): teamsOf(`{"admins": ["admin"]}`)}}
			maps.Copy(files, c.own)
			s := policystore.State{Authorizer: "opa"}
			changes, err := s.Changes(files, policystore.Push{At: time.Now()})
			if err != nil {
				t.Fatal(err)
			}
			following := policystore.Following{Releases: []policystore.Release{policystore.ReleaseOf("v0.3.9", earlier)}, Updated: "v0.3.9"}
			_, _ = store.Write(t.Context(), append(changes, s.Follow(following))...)
			a := startShared(t, Config{Shared: true}, store.documents[s.Authorizer.Key()], store.documents[document.Teams()])
			a.updater.writer, store.writes = store, 0
			for range 2 {
				if err := a.updateShipped(t.Context(), maps.Clone(store.documents)); err != nil {
					t.Fatal(err)
				}
			}
			if s, err = policystore.Decode("opa", store.documents); err != nil || store.writes != 1 {
				t.Fatalf("%d writes, error %v", store.writes, err)
			}
			failure := s.Following.Failure
			if c.cause == "" {
				files = maps.Clone(current)
				maps.Copy(files, c.own)
			}
			if (failure == nil) != (c.cause == "") || failure != nil && !strings.Contains(failure.Reason, c.cause) || !maps.Equal(s.Files, files) {
				t.Errorf("failure %+v, want %q; unexpected files: %v", failure, c.cause, policystore.Compare(files, s.Files))
			}
		})
	}
}
