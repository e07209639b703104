package scheduler

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Version 0.2.0 agents find a pull secret only if the container type is MESOS. So if those agents could run a task with a
// pull secret, its container type must stay MESOS.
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

func TestStoredTaskWithPullSecretHasNoArgumentsLabel(t *testing.T) {
	t.Parallel()
	stored := job.Task{Image: "x", Args: []string{"a"}, Secrets: []job.Secret{{Name: "key", Pull: true}}}
	old := task{Task: &stored, version: &job.Version{ImageDefaults: true}, instance: &job.Instance{}}
	if labels := old.labels(); labels[jobproto.DockerArgumentsLabel] != "" {
		t.Errorf("got %v", labels)
	}
}

func TestOnlyTheLoginForTheImagesRegistryIsSent(t *testing.T) {
	t.Parallel()
	secrets := map[string][]byte{
		job.LoginSecret("docker.io"): []byte(`{"username": "a", "password": "b"}`),
		job.LoginSecret("ghcr.io"):   []byte(`{"identitytoken": "c"}`),
	}
	for image, want := range map[string]string{
		"redis:7":                     `{"auths":{"docker.io":{"username":"a","password":"b"}},"mezzoLoginFor":"docker.io"}`,
		"index.docker.io/acme/app":    `{"auths":{"docker.io":{"username":"a","password":"b"}},"mezzoLoginFor":"docker.io"}`,
		"ghcr.io/acme/app":            `{"auths":{"ghcr.io":{"identitytoken":"c"}},"mezzoLoginFor":"ghcr.io"}`,
		"ghcr.io:5000/acme/app":       "",
		"ghcr.io.example.com/app":     "",
		"example.com/ghcr.io/acme/ap": "",
		"Not a name":                  "",
	} {
		if got := string(storedLogin(secrets, image)); got != want {
			t.Errorf("%s: got %s, want %s", image, got, want)
		}
	}
}

func TestSecretThatIsNamedLikeALogin(t *testing.T) {
	t.Parallel()
	for value, valid := range map[string]bool{`{"username": "a", "password": "b"}`: true, "": true, `{"auths": {}}`: false, "a:b": false} {
		s := job.Submission{Secrets: map[string][]byte{job.LoginSecret("ghcr.io"): []byte(value)}}
		if err := Normalize(t.Context(), &s); (err == nil) != valid {
			t.Errorf("%q: %v", value, err)
		}
	}
}
