package scheduler

import (
	"encoding/json"
	"slices"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusterimage"
	"github.com/mezzo-cluster/mezzo/internal/image/endpoint"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// withPullCredentials gives a task the credentials to pull its image: a token for a cluster image, or the team's registry
// login for any other image. The credentials aren't part of the job's version, so changing a login restarts nothing.
func (t *Team) withPullCredentials(l placement.Launch, info *mesos.TaskInfo) *mesos.TaskInfo {
	spec := task{Task: &l.Version.Spec.Task}
	var config []byte
	switch {
	case spec.Image == "" || l.Instance.Agent == "": // a preview has no agent, and no secrets
	case job.IsClusterImage(spec.Image):
		config = t.clusterAccess(spec.Image, l.Instance.Address)
	case !spec.PullsWithSecret():
		config = storedLogin(t.State().Secrets, spec.Image)
	}
	if config != nil {
		info.Container.Mesos = spec.image(secretValue(config))
	}
	return info
}

// clusterAccess returns an encoded clusterimage.Access for an agent. The token is always for team t, even for another team's image.
func (t *Team) clusterAccess(imageName, agent string) []byte {
	image, err := job.ParseClusterImage(imageName)
	if err != nil || t.Uploads == nil {
		return nil
	}
	// Agents share layers only between images with the same list of schedulers. Sort the list, so that it doesn't depend on the leader.
	access := clusterimage.Access{Schedulers: slices.Sorted(slices.Values(slices.Concat(t.ownURLs(agent), t.Uploads.Peers())))}
	access.User, access.Token = t.Uploads.PullLogin(t.Name, image.Digest)
	return []byte(access.String())
}

// storedLogin returns a config.json with only the login for an image's registry, or nil if there is none.
func storedLogin(secrets map[string][]byte, image string) []byte {
	ref, err := name.ParseReference(image)
	if err != nil {
		return nil // the agent reports the invalid image name
	}
	registry := endpoint.Canonical(ref.Context().RegistryStr())
	var login job.Login
	if json.Unmarshal(secrets[job.LoginSecret(registry)], &login) != nil {
		return nil
	}
	file := map[string]any{"auths": map[string]job.Login{registry: login}, endpoint.TeamLoginKey: registry}
	config, _ := json.Marshal(file) // can't fail: only strings
	return config
}
