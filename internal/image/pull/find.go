//go:build linux || windows

package pull

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/internal/container/clusterimage"
	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/internal/image/endpoint"
)

func (p *puller) readsFolder() bool {
	return filepath.IsAbs(p.job.Sources.Registry) && !image.NamesHost(p.job.Name)
}

// find looks for the job's image. In a registry, a digest takes the place of the name's tag, unless it's empty.
func (p *puller) find(ctx context.Context, digest string) (*source, error) {
	registry := p.job.Sources.Registry
	if p.job.Name == clusterimage.Probe {
		return findProbe()
	}
	if p.readsFolder() {
		return p.findInFolder(registry)
	}
	var options []name.Option
	if registry != "" && !filepath.IsAbs(registry) {
		options = append(options, name.WithDefaultRegistry(registry))
	}
	ref, err := parseName(p.job.Name, options...)
	if err != nil {
		return nil, err
	}
	if digest != "" {
		ref = ref.Context().Digest(digest)
	}
	if clusterimage.Is(p.job.Name) {
		return p.findInCluster(ctx, ref)
	}
	if mirror := p.job.Sources.Mirror(ref.Context().RegistryStr()); mirror != "" {
		found, err := p.findAtMirror(ctx, ref, mirror)
		if err == nil || ctx.Err() != nil {
			return found, err
		}
		p.report(fmt.Sprintf("The mirror %s doesn't have image %s, so it's pulled from its registry: %v", mirror, p.job.Name, err))
	}
	// A pull with a Digest is optional: it only refreshes a cached image's metadata. For a lookup, a command is waiting.
	return p.findAt(ctx, ref, p.job.Digest != "" || p.job.LookUp)
}

// parseName parses an image's name. As in Docker, each part of the repository must begin with a letter or a digit.
// Without this rule, a name could use ".." to escape the image folder or to reach images that policies don't allow.
func parseName(image string, options ...name.Option) (name.Reference, error) {
	ref, err := name.ParseReference(image, options...)
	if err != nil {
		return nil, fmt.Errorf("the image's name is invalid: %w", err)
	}
	for part := range strings.SplitSeq(ref.Context().RepositoryStr(), "/") {
		if part == "" || strings.ContainsAny(part[:1], "._-") {
			return nil, fmt.Errorf("the image's name is invalid: its part %q doesn't begin with a letter or a digit", part)
		}
	}
	return ref, nil
}

// findAtMirror looks for the image under the same repository name on another registry.
func (p *puller) findAtMirror(ctx context.Context, ref name.Reference, mirror string) (*source, error) {
	separator := ":"
	if _, ok := ref.(name.Digest); ok {
		separator = "@"
	}
	there, err := name.ParseReference(mirror + "/" + ref.Context().RepositoryStr() + separator + ref.Identifier())
	if err != nil {
		return nil, err
	}
	return p.findAt(ctx, there, true)
}

// findAt looks for an image in its registry, and signs in again for each attempt. If optional is true, it makes at most three attempts.
func (p *puller) findAt(ctx context.Context, ref name.Reference, optional bool) (found *source, err error) {
	registry := ref.Context().RegistryStr()
	if p.job.Sources.Endpoints().IsInsecure(ctx, registry) {
		if ref, err = name.ParseReference(ref.Name(), name.Insecure); err != nil {
			return nil, err
		}
	}
	keys, err := newKeychain(p.job.At(registry))
	if err != nil {
		return nil, err
	}
	auth, err := keys.Resolve(ref.Context())
	if err != nil {
		return nil, err
	}
	if failure := p.job.Logins[endpoint.Canonical(registry)].Error; failure != "" {
		p.report(fmt.Sprintf("Pulling image %s, although %s", p.job.Name, failure))
	}
	tries := p.newAttempts()
	if optional {
		tries.most = min(tries.most, 3)
	}
	err = tries.do(ctx, func() error {
		session, err := p.signIn(ctx, ref.Context(), auth)
		if err == nil {
			found, err = p.fetchManifest(ctx, ref, session)
		}
		return err
	})
	if err != nil {
		return nil, p.explain(registry, err)
	}
	return found, nil
}

func (p *puller) fetchManifest(ctx context.Context, ref name.Reference, session http.RoundTripper) (*source, error) {
	found, err := remote.Get(ref, remote.WithContext(ctx), remote.WithTransport(session))
	if err != nil {
		return nil, err
	}
	if found.MediaType == types.DockerManifestSchema1 || found.MediaType == types.DockerManifestSchema1Signed {
		return nil, errors.New("its manifest has the format that Docker replaced in 2016 (schema 1): push the image again with a newer docker")
	}
	chosen, index, err := p.imageOf(found)
	if err != nil {
		return nil, err
	}
	if _, err := chosen.Manifest(); err != nil {
		return nil, fmt.Errorf("its answer is not a manifest (check the address, and proxies on the way): %w", err)
	}
	digest, err := chosen.Digest()
	if err != nil {
		return nil, err
	}
	at := ref.Context()
	return &source{Image: chosen, origin: at.RegistryStr(), repository: at.Name(), digest: digest.String(), index: index, remote: true}, nil
}

func (p *puller) imageOf(found *remote.Descriptor) (v1.Image, indexDigests, error) {
	if !found.MediaType.IsIndex() {
		chosen, err := found.Image()
		return chosen, indexDigests{}, err
	}
	index, err := found.ImageIndex()
	if err != nil {
		return nil, indexDigests{}, err
	}
	return inIndex(index, "", p.machine())
}
