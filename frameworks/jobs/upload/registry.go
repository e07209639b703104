package upload

import (
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/uploaduri"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

const (
	// pullUser is the user name that goes with a pull token. It tells these requests from Marathon's, which are below /v2/, too.
	pullUser = "(image)"
	// copyWait is how long a request waits while a layer is copied between schedulers. The copying goes on after that.
	copyWait = 5 * time.Second
)

// ErrCopying means that a request has waited long enough for a copy between schedulers, and should be sent again.
var ErrCopying = fmt.Errorf("%w: the image is being copied between the schedulers; try again", job.ErrUnavailable)

var pullPath = regexp.MustCompile(`^/v2/([a-z0-9-]+)/.+/(manifests|blobs)/(sha256:[0-9a-f]{64})$`)

// Briefly returns a context that soon ends with ErrCopying. A large layer takes longer to copy than clients wait for an answer.
func Briefly(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, copyWait, ErrCopying)
}

// PullLogin returns the credentials that read one image of a team, by the digest of its manifest. All schedulers accept them.
func (g *Group) PullLogin(team, digest string) (user, password string) {
	return pullUser, digest + "." + g.link(agent, ImagesOf(team), digest).Token
}

// IsPull reports whether a request has the user name of PullLogin.
func IsPull(r *http.Request) bool {
	user, _, _ := r.BasicAuth()
	return user == pullUser
}

// Pull is a request of the OCI distribution API for a part of an image.
type Pull struct {
	// Team has the image.
	Team string

	group *Group
	// image is the digest of the manifest that the token is for, and digest is that of the part.
	image, digest string
	isManifest    bool
}

var errNoPullToken = rest.NewError(http.StatusForbidden, "the request has no valid token for this image")

// AuthenticatePull checks the token of a request. Its error is the same whether or not the team and the image exist.
func (g *Group) AuthenticatePull(r *http.Request) (Pull, error) {
	_, password, _ := r.BasicAuth()
	image, token, _ := strings.Cut(password, ".")
	parts := pullPath.FindStringSubmatch(r.URL.Path)
	if parts == nil || !job.ValidDigest(image) || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return Pull{}, errNoPullToken
	}
	p := Pull{Team: parts[1], group: g, image: image, digest: parts[3], isManifest: parts[2] == "manifests"}
	if want := g.link(agent, ImagesOf(p.Team), image).Token; want == "" || !hmac.Equal([]byte(token), []byte(want)) {
		return Pull{}, errNoPullToken
	}
	return p, nil
}

// Serve responds with the part, if it belongs to the token's image.
func (p Pull) Serve(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := Briefly(r.Context())
	defer cancel()
	contentType, err := p.obtain(ctx)
	if errors.Is(err, uploaduri.ErrMissing) {
		return rest.NewError(http.StatusNotFound, "no job scheduler has all of the image; send it again with `mezzo job run` or `mezzo image push`")
	} else if err != nil {
		return err
	}
	w.Header().Set("Docker-Content-Digest", p.digest)
	return p.group.send(w, r, ImagesOf(p.Team), p.digest, contentType)
}

func (p Pull) obtain(ctx context.Context) (contentType string, _ error) {
	m, err := p.group.obtainManifest(ctx, ImagesOf(p.Team), p.image)
	switch {
	case err != nil:
		return "", err
	case p.isManifest && p.digest == p.image:
		return string(m.mediaType), nil
	case !p.isManifest && m.blobs[p.digest] > 0:
		return "application/octet-stream", p.group.obtain(ctx, ImagesOf(p.Team), p.digest)
	}
	return "", errNoPullToken
}
