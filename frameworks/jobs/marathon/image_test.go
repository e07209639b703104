package marathon

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestWhatAppsTakeFromImages(t *testing.T) {
	t.Parallel()
	const app = `{"container": {"type": %q, "docker": {"image": "x"}}, "labels": {%s}}`
	for _, c := range []struct {
		kind, labels string
		old          bool
		want         string
	}{
		{"DOCKER", "", false, "true false"},
		{"MESOS", "", false, "false false"},
		{"MESOS", `"image_user": "true", "image_health_check": "true"`, false, "true true"},
		{"DOCKER", "", true, "false false"},
		{"MESOS", "", true, "false false"},
		{"DOCKER", `"image_user": "true"`, true, "true false"},
	} {
		_, s, err := translated(fmt.Sprintf(app, c.kind, c.labels), nil)
		must(t, err)
		s.DropDefaults(!c.old)
		v := job.Version{Spec: s, ImageDefaults: !c.old}
		if got := fmt.Sprint(v.UsesImageUser(), v.UsesImageHealthCheck()); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
		if c.old && c.labels == "" && (s.Task.ImageUser != nil || s.Task.ImageHealthCheck != nil) {
			t.Errorf("%+v: the task differs from the stored one, so scaling would replace it", c)
		}
	}
}

func TestExternalVolumes(t *testing.T) {
	t.Parallel()
	_, s, err := translated(`{"cmd": "x", "container": {"volumes": [{"containerPath": "d",
		"external": {"name": "d", "provider": "dvdi", "size": 2, "shared": true, "options": {"dvdi/driver": "local"}}}]}}`, nil)
	must(t, err)
	has(t, "the volume", s.Task.Volumes, `"size":"2GiB","shared":true`)
}
