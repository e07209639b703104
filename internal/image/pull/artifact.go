package pull

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"slices"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/internal/image/endpoint"
)

// title is the annotation that holds a layer's file name. Other artifact tools expect the name there.
const title = "org.opencontainers.image.title"

// Artifact is a registry tag whose layers are plain files. A published plugin is one example.
type Artifact struct {
	*puller
	keys keychain
	// tags lists where to look for the artifact: first at the mirror, if there is one, and then at the artifact's own registry.
	tags []name.Tag
}

// OpenArtifact reads the credentials and certificates for the tag in job.Name. Once it returns, the process needs no privileges.
func OpenArtifact(ctx context.Context, job image.Job) (*Artifact, error) {
	own, err := name.NewTag(job.Name, name.StrictValidation)
	if err != nil {
		return nil, err
	}
	registries := []string{own.RegistryStr()}
	if mirror := job.Sources.Mirror(own.RegistryStr()); mirror != "" {
		registries = []string{mirror, own.RegistryStr()}
	}
	endpoints, err := job.Sources.Endpoints().Load(registries...)
	if err != nil {
		return nil, err
	}
	_, _ = x509.SystemCertPool() // load the system's CAs while the process still has its privileges; Go caches them
	a := &Artifact{puller: &puller{job: job, report: func(string) {}, loaded: &endpoints}}
	for _, registry := range registries {
		var options []name.Option
		if endpoints.IsInsecure(ctx, registry) {
			options = append(options, name.Insecure)
		}
		tag, err := name.NewTag(registry+"/"+own.RepositoryStr()+":"+own.TagStr(), options...)
		if err != nil {
			return nil, err
		}
		a.tags = append(a.tags, tag)
	}
	a.keys, err = newKeychain(job)
	return a, err
}

// Read writes one of the files to w. If the tag doesn't exist, the error is fs.ErrNotExist.
func (a *Artifact) Read(ctx context.Context, file string, w io.Writer) error {
	var failures []error
	for _, tag := range a.tags {
		var layer v1.Layer
		err := a.try(ctx, tag, func(auth authn.Authenticator) (err error) {
			layer, err = a.layer(ctx, tag, auth, file)
			return err
		})
		if err != nil {
			failures = append(failures, err)
			continue
		}
		content, err := layer.Compressed() // the layer's bytes exactly as they're stored
		if err == nil {
			_, err = io.Copy(w, content)
			err = errors.Join(err, content.Close())
		}
		if err != nil {
			return fmt.Errorf("download %s from %s: %w", file, tag.RegistryStr(), withoutURL(err))
		}
		return nil
	}
	if slices.ContainsFunc(failures, func(err error) bool { return !errors.Is(err, fs.ErrNotExist) }) {
		return errors.New(errors.Join(failures...).Error()) // hide fs.ErrNotExist: a registry that didn't answer may have the tag
	}
	return fs.ErrNotExist
}

func (a *Artifact) layer(ctx context.Context, tag name.Tag, auth authn.Authenticator, file string) (v1.Layer, error) {
	a.describing.Store(true)
	defer a.describing.Store(false)
	session, err := a.signIn(ctx, tag.Context(), auth)
	if err != nil {
		return nil, err
	}
	found, err := remote.Get(tag, remote.WithContext(ctx), remote.WithTransport(session))
	if err != nil {
		return nil, err
	}
	var manifest v1.Manifest
	if err := json.Unmarshal(found.Manifest, &manifest); err != nil {
		return nil, fmt.Errorf("read the manifest: %w", err)
	}
	for _, l := range manifest.Layers {
		if l.Annotations[title] == file {
			return remote.Layer(tag.Context().Digest(l.Digest.String()), remote.WithContext(ctx), remote.WithTransport(session))
		}
	}
	return nil, fmt.Errorf("the tag has no file %s, so it isn't from `mezzo plugin publish`", file)
}

// Push uploads the given files under the artifact's tag. If the tag already has different content, the error is fs.ErrExist.
func (a *Artifact) Push(ctx context.Context, configType string, files map[string][]byte) error {
	layers := []v1.Layer{static.NewLayer([]byte("{}"), types.MediaType(configType))}
	config, err := partial.Descriptor(layers[0])
	if err != nil {
		return err
	}
	m := v1.Manifest{SchemaVersion: 2, MediaType: types.OCIManifestSchema1, Config: *config}
	for _, file := range slices.Sorted(maps.Keys(files)) {
		layer := static.NewLayer(files[file], "application/octet-stream")
		d, err := partial.Descriptor(layer)
		if err != nil {
			return err
		}
		d.Annotations = map[string]string{title: file}
		layers, m.Layers = append(layers, layer), append(m.Layers, *d)
	}
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	tag := a.tags[len(a.tags)-1]
	return a.try(ctx, tag, func(auth authn.Authenticator) error { return a.push(ctx, tag, auth, text, layers) })
}

func (a *Artifact) push(ctx context.Context, tag name.Tag, auth authn.Authenticator, m rawManifest, layers []v1.Layer) error {
	// Sign in for pushing first: some registries refuse read-only access to a repository that doesn't exist yet.
	wire := transport.NewUserAgent(newWire(a.puller, tag.RegistryStr()), "mezzo")
	session, err := transport.NewWithContext(ctx, tag.Registry, auth, wire, []string{tag.Scope(transport.PushScope)})
	if err != nil {
		return err
	}
	options := []remote.Option{remote.WithContext(ctx), remote.WithTransport(session)}
	for _, layer := range layers {
		if err := remote.WriteLayer(tag.Context(), layer, options...); err != nil {
			return err
		}
	}
	// Registries have no compare-and-swap for tags, so check the tag as late as possible.
	switch old, err := remote.Get(tag, options...); {
	case status(err) == http.StatusNotFound:
		return remote.Put(tag, m, options...)
	case err != nil:
		return err
	case !slices.Equal(old.Manifest, []byte(m)):
		return fs.ErrExist
	}
	return nil
}

type rawManifest []byte

// RawManifest implements remote.Taggable.
func (m rawManifest) RawManifest() ([]byte, error) { return m, nil }

// MediaType tells the library what to send as the Content-Type.
func (rawManifest) MediaType() (types.MediaType, error) { return types.OCIManifestSchema1, nil }

// try calls f with a registry's credentials until f succeeds or fails permanently. It adds advice to the error.
func (a *Artifact) try(ctx context.Context, tag name.Tag, f func(authn.Authenticator) error) error {
	auth, err := a.keys.Resolve(tag.Context())
	if err == nil {
		err = a.newAttempts().do(ctx, func() error { return f(auth) })
	}
	switch status(err) {
	case http.StatusNotFound:
		return fmt.Errorf("registry %s: %w", tag.RegistryStr(), fs.ErrNotExist)
	case http.StatusUnauthorized, http.StatusForbidden:
		advice := "run `docker login`, or set docker_config for a daemon"
		if failure := a.job.Logins[endpoint.Canonical(tag.RegistryStr())].Error; failure != "" {
			advice = failure
		}
		return fmt.Errorf("registry %s: %d %s (the repository doesn't exist, or needs credentials: %s)",
			tag.RegistryStr(), status(err), http.StatusText(status(err)), advice)
	}
	if err != nil {
		return a.explain(tag.RegistryStr(), err)
	}
	return nil
}

func status(err error) int {
	if answer, ok := errors.AsType[*transport.Error](err); ok {
		return answer.StatusCode
	}
	return 0
}
