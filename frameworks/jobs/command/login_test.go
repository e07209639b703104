package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestParseRegistry(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"ghcr.io": "ghcr.io", "https://registry.example.com:5000/": "registry.example.com:5000", "docker.io": "index.docker.io",
		"https://index.docker.io/v1/": "index.docker.io", "ghcr.io/acme": "", "acme": "", "": "", job.ImageHost: "",
	} {
		registry, err := parseRegistry(text)
		if (err != nil) != (want == "") || err == nil && registry.RegistryStr() != want {
			t.Errorf("%q: got %q, %v; want %q", text, registry, err, want)
		}
	}
}

func TestLocalLogin(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("DOCKER_CONFIG", dir)
	config := `{"auths": {"https://index.docker.io/v1/": {"auth": "YTpi"}, "ghcr.io": {"auth": "Yzpk"}}}`
	if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	for host, want := range map[string]job.Login{
		"docker.io": {Username: "a", Password: "b"}, "ghcr.io": {Username: "c", Password: "d"}, "quay.io": {},
	} {
		registry, _ := parseRegistry(host)
		if got, err := localLogin(t.Context(), registry); got != want || (err != nil) != (want == job.Login{}) {
			t.Errorf("%s: got %+v, %v; want %+v", host, got, err, want)
		}
	}
}
