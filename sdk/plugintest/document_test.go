package plugintest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/plugintest"
)

// Plugins of different kinds pass the shared document checks. Those checks are skipped for a plugin that doesn't read documents.
func TestDocuments(t *testing.T) {
	t.Parallel()
	for _, p := range [][2]string{{"authorizer", "reads"}, {"allocator", "reads"}, {"isolator", "reads"}, {"hook", "reads"}, {"secret", "good"}} {
		t.Run(p[0], func(t *testing.T) {
			t.Parallel()
			o := plugintest.Options{Kind: p[0], Binary: as(t, p[0], p[1]), Timeout: 30 * time.Second}
			for _, check := range []string{"documents: updates", "documents: writes"} {
				r := plugintest.VerifyOne(t.Context(), o, check)
				if !r.Passed() || (p[1] == "reads") != (r.Skipped == "") {
					t.Errorf("%+v", r)
				}
			}
		})
	}
}

// The plugin also gets Options.Documents in checks that aren't about documents.
func TestSuppliedDocuments(t *testing.T) {
	t.Parallel()
	poison := document.Document{Key: document.Key{Owner: plugintest.Owner, Name: "poison"}, Version: 1, Audience: document.Cluster}
	o := plugintest.Options{Kind: "authorizer", Binary: as(t, "authorizer", "reads"), Timeout: 30 * time.Second, Documents: []document.Document{poison}}
	if r := plugintest.VerifyOne(t.Context(), o, "decide"); !strings.Contains(strings.Join(r.Problems, "\n"), "poisoned") {
		t.Errorf("%+v", r)
	}
}
