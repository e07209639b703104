package upload

import (
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/uploaduri"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

const (
	// pullUser is the user name for pull tokens. It distinguishes image pulls from Marathon requests, which also use paths under /v2/.
	pullUser = "(image)"
	// copyWait is how long a request waits for a layer to be copied between schedulers. The copy continues after that.
	copyWait = 5 * time.Second
)

// ErrCopying means that a copy between schedulers is still in progress, and that the client should retry.
var ErrCopying = fmt.Errorf("%w: the image is being copied between the schedulers; try again", job.ErrUnavailable)

var pullPath = regexp.MustCompile(`^/v2/([a-z0-9-]+)/.+/(manifests|blobs)/(sha256:[0-9a-f]{64})$`)

// Briefly returns a context that times out with ErrCopying. If a copy is slow, a handler can then respond before its client gives up.
func Briefly(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, copyWait, ErrCopying)
}

// PullLogin returns credentials for pulling the image with the given manifest digest. All schedulers accept them.
func (g *Group) PullLogin(team, digest string) (user, password string) {
	return pullUser, digest + "." + g.link(agent, ImagesOf(team), digest).Token
}

// IsPull reports whether a request is an image pull, which means that it has the user name that PullLogin returns.
func IsPull(r *http.Request) bool {
	user, _, _ := r.BasicAuth()
	return user == pullUser
}

var errNoPullToken = rest.NewError(http.StatusForbidden, "the request has no valid token for this image")

// Pull is an OCI distribution API request for a manifest or a blob.
type Pull struct {
	Team string
	// image is the digest of the manifest that the token is for. kind and digest identify the requested manifest or blob.
	image, kind, digest string
}

// AuthenticatePull checks the token of a request. Its error is the same whether or not the team and the image exist.
func (g *Group) AuthenticatePull(r *http.Request) (Pull, error) {
	_, password, _ := r.BasicAuth()
	image, token, _ := strings.Cut(password, ".")
	parts := pullPath.FindStringSubmatch(r.URL.Path)
	if parts != nil && job.ValidDigest(image) && (r.Method == http.MethodGet || r.Method == http.MethodHead) {
		if want := g.link(agent, ImagesOf(parts[1]), image).Token; want != "" && hmac.Equal([]byte(token), []byte(want)) {
			return Pull{Team: parts[1], image: image, kind: parts[2], digest: parts[3]}, nil
		}
	}
	return Pull{}, errNoPullToken
}

// ServePull serves the manifest that the token was issued for, or a blob that is listed in that manifest.
func (g *Group) ServePull(w http.ResponseWriter, r *http.Request, p Pull) error {
	ctx, cancel := Briefly(r.Context())
	defer cancel()
	images := ImagesOf(p.Team)
	m, err := g.obtainManifest(ctx, images, p.image)
	contentType := string(m.mediaType)
	if p.kind == "blobs" && slices.Contains(m.blobs, p.digest) {
		contentType, err = "application/octet-stream", g.obtain(ctx, images, p.digest)
	} else if err == nil && p.digest != p.image {
		return errNoPullToken
	}
	if errors.Is(err, uploaduri.ErrMissing) {
		return rest.NewError(http.StatusNotFound, "no job scheduler has all of the image; build or push it again")
	} else if err != nil {
		return err
	}
	w.Header().Set("Docker-Content-Digest", p.digest)
	return g.send(w, r, images, p.digest, contentType)
}
