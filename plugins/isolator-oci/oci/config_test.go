//go:build linux

package oci

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func TestChoose(t *testing.T) {
	t.Parallel()
	c := Config{Label: "runtime", Runtimes: map[string]Settings{
		"runc": {Path: "/runc"}, "runsc": {Path: "/runsc", Images: []string{"docker.io/library/*", "example.com/untrusted/*"}},
	}}
	for _, one := range []struct{ label, image, want, problem string }{
		{"", "", "", ""},
		{"runc", "", "runc", ""},
		{"runc", "example.com/trusted:1", "runc", ""},
		{"kata", "", "", `only has runc, runsc`},
		{"", "redis", "runsc", ""},
		{"", "docker.io/redis:7", "runsc", ""},
		{"", "library/redis@sha256:" + strings.Repeat("0", 64), "runsc", ""},
		{"", "example.com/untrusted/a/b:1", "runsc", ""},
		{"", "example.com/untrusted", "", ""},
		{"runsc", "redis", "runsc", ""},
		{"runc", "redis", "", `always runs with "runsc"`},
	} {
		s := isolator.Spec{}
		if one.label != "" {
			s.Labels = map[string]string{"runtime": one.label}
		}
		if one.image != "" {
			s.Image = &isolator.Image{Name: one.image}
		}
		got, err := c.choose(s)
		if got != one.want || (err == nil) != (one.problem == "") || err != nil && !strings.Contains(err.Error(), one.problem) {
			t.Errorf("label %q, image %q: got %q, %v", one.label, one.image, got, err)
		}
	}
}

// A task can't avoid a runtime by spelling its image differently.
func TestChooseByOtherSpellings(t *testing.T) {
	t.Parallel()
	digest := "@sha256:" + strings.Repeat("0", 64)
	c := Config{Label: "runtime", Runtimes: map[string]Settings{
		"crun":  {Images: []string{"example.com/untrusted/audited:1"}},
		"runsc": {Images: []string{"example.com/untrusted/*", "example.com:5000/app:*", "redis:7", "nginx", "Example.org:443/*"}},
	}}
	for image, want := range map[string]string{
		"EXAMPLE.com/untrusted/a": "runsc", "example.com./untrusted/a": "runsc", "example.com:443/untrusted/a": "runsc",
		"example.com:0443/untrusted/a": "runsc", "example.com:/untrusted/a": "runsc", "example.com:05000/app": "runsc", "example.org/a": "runsc",
		"library/redis:7": "runsc", "registry-1.docker.io/library/redis:7": "runsc", "nginx:latest": "runsc",
		"example.com:5000/app" + digest: "runsc", "redis:8" + digest: "runsc",
		"example.com/untrusted/audited:1": "crun", "example.com/untrusted/audited" + digest: "runsc",
		"redis:8": "", "nginx:1": "", "example.com/redis:7": "", "example.com:5000/untrusted/a": "", "example.com:5000/other" + digest: "",
	} {
		if got, err := c.choose(isolator.Spec{Image: &isolator.Image{Name: image}}); got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", image, got, err, want)
		}
	}
}

func TestChooseWithDefaultRegistry(t *testing.T) {
	t.Parallel()
	c := Config{Label: "runtime", Runtimes: map[string]Settings{"runsc": {Images: []string{"example.com/long/*", "short/*"}}}}
	for image, want := range map[string]string{
		"long/a": "runsc", "example.com:443/short/a": "runsc", "other/a": "", "example.org/short/a": "", "docker.io/long/a": "",
	} {
		if got, err := c.choose(isolator.Spec{Image: &isolator.Image{Name: image, DefaultRegistry: "example.com"}}); got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", image, got, err, want)
		}
	}
}

// Without its host, an image on the default registry looks like one on Docker Hub.
func TestDefaultRegistryIsNotDockerHub(t *testing.T) {
	t.Parallel()
	c := Config{Label: "runtime", Runtimes: map[string]Settings{"runsc": {Images: []string{"docker.io/*"}}}}
	if got, err := c.choose(isolator.Spec{Image: &isolator.Image{Name: "example.com/team/app", DefaultRegistry: "example.com"}}); got != "" || err != nil {
		t.Errorf("got %q, %v; want no runtime", got, err)
	}
}

// Runtimes log in several formats.
func TestLastWords(t *testing.T) {
	t.Parallel()
	for log, want := range map[string]string{
		"": "", "\n": "", "a\nb  c\n": "b c",
		`{"level":"info","msg":"fine"}` + "\n" + `{"level":"error","msg":"not\nfine"}` + "\n": "not fine",
		strings.Repeat("é", 1000): strings.Repeat("é", 500) + "...",
	} {
		if got := lastWords(log); got != want {
			t.Errorf("lastWords(%q) = %q, want %q", log, got, want)
		}
	}
}
