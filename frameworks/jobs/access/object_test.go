package access

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestPoliciesSeeSecretsFromPlugins(t *testing.T) {
	t.Parallel()
	got := secretsOf(&job.Task{Secrets: []job.Secret{{Name: "db"}, {Name: "web/db", Plugin: true}}})
	if want := []string{"db", "plugin:web/db"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
