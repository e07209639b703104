package command

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestPlatformOfABuild(t *testing.T) {
	t.Parallel()
	onArm := []job.Constraint{{Attribute: "arch", Is: "arm64"}}
	for name, c := range map[string]struct {
		agents      architectures
		constraints []job.Constraint
		platform    string
		avoids      string
	}{
		"older agents":   {},
		"one kind":       {agents: architectures{"arm64"}, platform: "linux/arm64"},
		"a site's words": {agents: architectures{"amd64", "x86_64"}, platform: "linux/amd64"},
		"both kinds":     {agents: architectures{"amd64", "arm64"}, platform: "linux/amd64", avoids: "arm64"},
		"a constraint":   {agents: architectures{"amd64", "arm64"}, constraints: onArm, platform: "linux/arm64", avoids: "amd64"},
	} {
		spec, want := &job.Spec{Constraints: c.constraints}, c.constraints
		if c.avoids != "" {
			want = append(slices.Clone(want), job.Constraint{Attribute: "arch", Unlike: c.avoids})
		}
		platform := c.agents.platformFor(spec)
		c.agents.constrain(spec, platform)
		if err := c.agents.check(platform); err != nil || platform != c.platform || !slices.Equal(spec.Constraints, want) {
			t.Errorf("%s: got %q with %v (%v), want %q with %v", name, platform, spec.Constraints, err, c.platform, want)
		}
	}
	if (architectures{"amd64"}).check("linux/arm64/v8") == nil {
		t.Error("an image for arm64 is accepted for agents with amd64")
	}
}

func TestNameOfAPushedImage(t *testing.T) {
	t.Parallel()
	for local, want := range map[string]string{
		"web":                           "web:latest",
		"localhost/tools/psql:17":       "tools/psql:17",
		"registry.example.com:5000/a/b": "a/b:latest",
		"images.mezzo/shop/web:v2":      "web:v2",
	} {
		if got, err := clusterName("shop", local); err != nil || got.String() != "images.mezzo/shop/"+want {
			t.Errorf("%s: got %s (%v), want %s", local, got, err, want)
		}
	}
}
