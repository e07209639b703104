package scheduler

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A task that release 0.2.0 could run with a pull secret keeps the type MESOS, because its agents find the secret only there.
func TestPullSecret(t *testing.T) {
	t.Parallel()
	type form struct {
		kind    mesos.ContainerInfo_Type
		labeled bool
	}
	for fields, want := range map[string]form{
		`"command": "a"`:                          {mesos.ContainerInfo_MESOS, false},
		`"args": ["a"]`:                           {mesos.ContainerInfo_MESOS, true},
		`"entrypoint": ["a"]`:                     {mesos.ContainerInfo_MESOS, true},
		`"entrypoint": [""], "args": ["a"]`:       {mesos.ContainerInfo_MESOS, false},
		`"args": ["a"], "working_dir": "/a"`:      {mesos.ContainerInfo_DOCKER, false},
		`"privileged": true`:                      {mesos.ContainerInfo_DOCKER, false},
		`"docker_parameters": ["read-only=true"]`: {mesos.ContainerInfo_DOCKER, false},
	} {
		info := launchOf(t, `"task": {"image": "x", "secret": [{"name": "key", "pull": true, "plugin": true}], `+fields+`}`, true, "")
		labeled := slices.ContainsFunc(info.GetLabels().GetLabels(), func(l *mesos.Label) bool {
			return l.GetKey() == jobproto.DockerArgumentsLabel
		})
		if got := (form{info.GetContainer().GetType(), labeled}); got != want {
			t.Errorf("%s: got %+v, want %+v", fields, got, want)
		}
		if config := info.GetContainer().GetMesos().GetImage().GetDocker().GetConfig(); config.GetReference().GetName() != "key" {
			t.Errorf("%s: the credentials are %v", fields, config)
		}
	}
}
