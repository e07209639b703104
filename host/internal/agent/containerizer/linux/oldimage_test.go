//go:build linux && !cgroups2

package linux_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// ageImages rewrites all images' descriptions in the format of older agents, which didn't support VOLUME. It then restarts the agent.
func (r *rig) ageImages() {
	r.t.Helper()
	paths, _ := filepath.Glob(r.config.Images.Folder + "/images/*.json")
	for _, path := range paths {
		var old struct {
			Name   string   `json:"name"`
			Digest string   `json:"digest"`
			Layers []string `json:"layers"`
		}
		text, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(text, &old)
		}
		if text, _ = json.Marshal(old); err != nil || os.WriteFile(path, text, 0o600) != nil {
			r.t.Fatalf("%s isn't rewritten: %v", path, err)
		}
	}
	r.restart()
}

func TestOldDescriptionOfAnImageIsRenewed(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	config := v1.Config{Volumes: map[string]struct{}{"/declared": {}}}
	r.addImage(t, "app", config)
	run := func(id, wanted string, complains bool) {
		t.Helper()
		r.expect(r.inImage(id, "app", "root", asRoot, "ls -d /declared /newer /srv"), wanted)
		if log := r.read(id, "stderr"); strings.Contains(log, "STOPSIGNAL") != complains {
			t.Errorf("%s: the log is %q", id, log)
		}
	}
	run("pulled", "/declared /srv", false)
	r.ageImages()
	run("renewed", "/declared /srv", false)

	r.ageImages()
	r.addImage(t, "app", config, []entry{{"newer/", "", 0o755, 0}})
	run("moved", "/srv", true)
	run("not-asked-again", "/srv", false)
}
