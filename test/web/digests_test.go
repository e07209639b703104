//go:build linux

package web

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// pushImage gives a tag a new image, and returns the tag with the image's digest.
func pushImage(t *testing.T, tag string) string {
	t.Helper()
	image, err := random.Image(100, 1)
	must(t, err)
	config, err := image.ConfigFile()
	must(t, err)
	image, err = mutate.ConfigFile(image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, RootFS: config.RootFS})
	must(t, err)
	ref, err := name.ParseReference(tag)
	must(t, err)
	must(t, remote.Write(ref, image))
	digest, err := image.Digest()
	must(t, err)
	return tag + "@" + digest.String()
}

// A job's page has the digest of its current image, and the list of versions has each one's.
func TestDigestsOfAJob(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true})
	s, registry := &jobScene{c, c.StartJobs()}, cluster.StartRegistry(t)
	s.scheduler.AwaitLog("msg=subscribed")
	p := startBrowser(t).open(t, "http://"+s.scheduler.Address)
	var images []string
	for _, tag := range []string{registry.Address + "/tools:1", registry.Address + "/tools:2"} {
		image := pushImage(t, tag)
		s.submit(p, fmt.Sprintf(`{"name": "tools", "count": 0, "task": {"image": %q}}`, tag))
		p.visit("/jobs/tools", "Digests "+image)
		images = append(images, image)
	}
	p.inspect("job-digests")
	p.click("Versions")
	p.shows(images...)
	p.inspect("job-version-digests")
}
