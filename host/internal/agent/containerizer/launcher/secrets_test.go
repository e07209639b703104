//go:build unix

package launcher

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
)

// echo resolves each secret to its name, except for the one named "large".
type echo struct{}

func (echo) Resolve(_ context.Context, r secret.ResolveRequest) ([]byte, error) {
	if r.Name == "large" {
		return []byte(strings.Repeat("x", secret.MaxValue)), nil
	}
	return []byte(r.Name), nil
}

func TestReferencesAreResolvedEverywhere(t *testing.T) {
	t.Parallel()
	l, r := &Launcher{config: Config{Secrets: echo{}, LaunchTimeout: time.Minute}}, &containerizer.SecretReference{Name: "x"}
	named := map[string]*containerizer.SecretReference{"k": r}
	s := containerizer.Spec{
		Probes: []containerizer.Probe{{Command: containerizer.Command{Environment: []containerizer.Variable{{Reference: r}}}}},
		Image:  &containerizer.Image{ConfigReference: r}, ImageVolumes: []containerizer.ImageVolume{{Image: containerizer.Image{ConfigReference: r}}},
		Volumes: []containerizer.Volume{{
			StageSecrets: map[string]string{}, PublishSecrets: map[string]string{}, StageReferences: named, PublishReferences: named,
		}},
	}
	err := l.resolveSecrets(t.Context(), &container{spec: s}, nil)
	got := s.Probes[0].Command.Environment[0].Value + s.Image.DockerConfig + s.ImageVolumes[0].Image.DockerConfig +
		s.Volumes[0].StageSecrets["k"] + s.Volumes[0].PublishSecrets["k"]
	if err != nil || got != "xxxxx" {
		t.Errorf("got %q, %v", got, err)
	}
	for name, count := range map[string]int{"x": maxReferences + 1, "\x00": 1, "large": 3} {
		c := &container{}
		c.spec.Command.Environment = slices.Repeat([]containerizer.Variable{{Reference: &containerizer.SecretReference{Name: name}}}, count)
		if l.resolveSecrets(t.Context(), c, nil) == nil {
			t.Errorf("%d variables with %.10q are accepted", count, name)
		}
	}
}

func TestLongReferencesDontReachThePlugin(t *testing.T) {
	t.Parallel()
	l, half := &Launcher{config: Config{Secrets: echo{}, LaunchTimeout: time.Minute}}, strings.Repeat("x", maxReferenceBytes/2)
	for key, fits := range map[string]bool{half: true, half + "x": false} {
		c := &container{}
		c.spec.Command.Environment = []containerizer.Variable{{Reference: &containerizer.SecretReference{Name: half, Key: key}}}
		err := l.resolveSecrets(t.Context(), c, nil)
		if resolved := c.spec.Command.Environment[0].Value != ""; resolved != fits || (err == nil) != fits {
			t.Errorf("with a key of %d bytes, resolved is %t, and the error is %v", len(key), resolved, err)
		}
	}
}
