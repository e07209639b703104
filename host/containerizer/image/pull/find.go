//go:build linux || windows

package pull

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

var platform = v1.Platform{OS: runtime.GOOS, Architecture: runtime.GOARCH}

// find finds an image by its name.
func (p *puller) find(ctx context.Context) (*source, error) {
	registry := p.job.Sources.Registry
	if filepath.IsAbs(registry) && !namesHost(p.job.Name) {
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
	if p.job.Digest != "" {
		ref = ref.Context().Digest(p.job.Digest)
	}
	if mirror := p.mirror(ref.Context().RegistryStr()); mirror != "" {
		found, err := p.findAtMirror(ctx, ref, mirror)
		if err == nil || ctx.Err() != nil {
			return found, err
		}
		p.report(fmt.Sprintf("The mirror %s doesn't have image %s, so it's pulled from its registry: %v", mirror, p.job.Name, err))
	}
	return p.findAt(ctx, ref)
}

// parseName parses an image's name. Each part of it must begin as Docker demands: with .. in it, the name could lead to other images than those
// that policies allow, or out of the folder with images.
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

// namesHost reports whether an image's name begins with a registry's host, as in example.com/team/app.
func namesHost(image string) bool {
	host, _, ok := strings.Cut(image, "/")
	return ok && (strings.ContainsAny(host, ".:") || host == "localhost")
}

func (p *puller) mirror(registry string) string {
	for of, mirror := range p.job.Sources.Mirrors {
		if sameRegistry(of, registry) {
			return mirror
		}
	}
	return ""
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
	return p.findAt(ctx, there)
}

func (p *puller) findAt(ctx context.Context, ref name.Reference) (*source, error) {
	registry := ref.Context().RegistryStr()
	if slices.Contains(p.job.Sources.Insecure, registry) {
		var err error
		if ref, err = name.ParseReference(ref.Name(), name.Insecure); err != nil {
			return nil, err
		}
	}
	keys, err := newKeychain(p.job)
	if err != nil {
		return nil, err
	}
	found, err := remote.Get(ref, remote.WithContext(ctx), remote.WithPlatform(platform), remote.WithAuthFromKeychain(keys),
		remote.WithTransport(newWire(p)), remote.WithUserAgent("mezzo"))
	if err != nil {
		return nil, explain(registry, err)
	}
	if found.MediaType == types.DockerManifestSchema1 || found.MediaType == types.DockerManifestSchema1Signed {
		return nil, errors.New("its manifest has the format that Docker replaced in 2016 (schema 1): push the image again with a newer docker")
	}
	image, err := p.choose(found)
	if err != nil {
		return nil, explain(registry, err)
	}
	if _, err := image.Manifest(); err != nil {
		return nil, fmt.Errorf("registry %s: its answer is not a manifest (check the address, and proxies on the way): %w", registry, err)
	}
	digest, err := image.Digest()
	if err != nil {
		return nil, explain(registry, err)
	}
	return &source{Image: image, origin: registry, repository: ref.Context().Name(), digest: digest.String(), remote: true}, nil
}

// choose returns the image for this machine. Of those for several builds of Windows, it prefers the one for this build.
func (p *puller) choose(found *remote.Descriptor) (v1.Image, error) {
	if !found.MediaType.IsIndex() {
		return found.Image()
	}
	index, err := found.ImageIndex()
	if err != nil {
		return nil, err
	}
	manifest, err := index.IndexManifest()
	if err != nil {
		return nil, err
	}
	for _, d := range manifest.Manifests {
		if of := d.Platform; of != nil && of.OS == "windows" && of.Satisfies(platform) && strings.HasPrefix(of.OSVersion+".", p.job.Sources.OSVersion+".") {
			return index.Image(d.Digest)
		}
	}
	return found.Image()
}

// explain says in an error what can be done about it.
func explain(registry string, err error) error {
	advice := ""
	var answer *transport.Error
	if errors.As(err, &answer) {
		switch answer.StatusCode {
		case http.StatusUnauthorized, http.StatusForbidden:
			advice = " (the image doesn't exist, or is private: give the task credentials for it, or set docker_config on the agent)"
		case http.StatusNotFound:
			advice = " (check the image's name and tag)"
		case http.StatusTooManyRequests:
			advice = " (the registry limits how often images are pulled: set docker_config, or a mirror, on the agent)"
		}
		err = fmt.Errorf("%d %s%s", answer.StatusCode, http.StatusText(answer.StatusCode), firstMessage(answer))
	}
	return fmt.Errorf("registry %s: %w%s", registry, err, advice)
}

// firstMessage returns what the registry says about an error.
func firstMessage(e *transport.Error) string {
	const longest = 200
	for _, d := range e.Errors {
		if d.Message != "" {
			return fmt.Sprintf(": %.*s", longest, d.Message)
		}
	}
	return ""
}
