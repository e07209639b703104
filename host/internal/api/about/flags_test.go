package about

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// Everybody who may see the agent's settings would see the credentials, too.
func TestFlagsHideCredentials(t *testing.T) {
	t.Parallel()
	a := &config.Agent{}
	for value, want := range map[config.DockerConfig]string{`{"auths": {"secret": {}}}`: "(hidden)", "/root/config.json": "/root/config.json", "": ""} {
		a.Images.DockerConfig = value
		all := Flags(a)
		if got := all["images_docker_config"]; got != want {
			t.Errorf("%s: %q", value, got)
		}
		if strings.Contains(fmt.Sprint(all), "secret") {
			t.Errorf("the flags have the secret: %v", all)
		}
	}
}

func TestFlagsHideCredentialsInURLs(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		"https://me:se@cret@example.com/a/": "https://(hidden)@example.com/a/", "https://token@example.com/": "https://(hidden)@example.com/",
		"https://example.com/@team/": "https://example.com/@team/",
	} {
		all := Flags(&config.Agent{Images: config.Images{AppcPrefix: value}, Masters: []string{value, value}})
		if all["images_appc_prefix"] != want || all["masters"] != "["+want+" "+want+"]" {
			t.Errorf("%s is shown as %s and %s", value, all["images_appc_prefix"], all["masters"])
		}
	}
}
