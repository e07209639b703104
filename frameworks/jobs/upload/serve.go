package upload

import (
	"crypto/hmac"
	"errors"
	"net/http"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/uploaduri"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// Pattern is the route at which agents and other schedulers ask for uploads.
const Pattern = uploaduri.Path + "{team}/{digest}"

// Authenticate checks the token of a request for Pattern. Its error is the same whether or not the team and the upload exist.
func (g *Group) Authenticate(r *http.Request) error {
	holder, token, _ := r.BasicAuth()
	allowed := r.Method == http.MethodGet && holder == agent || holder == scheduler && (r.Method == http.MethodGet || r.Method == http.MethodPost)
	if digest := r.PathValue("digest"); allowed && job.ValidDigest(digest) {
		if want := g.link(holder, r.PathValue("team"), digest).Token; want != "" && hmac.Equal([]byte(token), []byte(want)) {
			return nil
		}
	}
	return rest.NewError(http.StatusForbidden, "the request has no valid token for this upload")
}

// Serve answers a request that Authenticate has accepted. GET returns the upload, and POST only makes this scheduler copy it.
func (g *Group) Serve(w http.ResponseWriter, r *http.Request) error {
	team, digest := r.PathValue("team"), r.PathValue("digest")
	var err error
	if holder, _, _ := r.BasicAuth(); holder == agent || r.Method == http.MethodPost {
		err = g.obtain(r.Context(), team, digest)
	} else if !g.Has(team, digest) { // schedulers that asked on each other's behalf would wait for each other
		err = uploaduri.ErrMissing
	}
	if errors.Is(err, uploaduri.ErrMissing) {
		return rest.NewError(http.StatusGone, err.Error())
	} else if err != nil || r.Method == http.MethodPost {
		return err
	}
	return g.send(w, r, team, digest, "application/gzip")
}
