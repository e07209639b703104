package upload

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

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
	} else if !g.Has(team, digest) { // don't fetch for a peer: two schedulers could deadlock
		err = uploaduri.ErrMissing
	}
	if errors.Is(err, uploaduri.ErrMissing) {
		return rest.NewError(http.StatusGone, err.Error())
	} else if err != nil || r.Method == http.MethodPost {
		return err
	}
	return g.send(w, r, team, digest, "application/gzip")
}

// send responds with this scheduler's copy of an upload, or with the remainder if the client is resuming. The client verifies
// the content. If the copy turns out to be damaged, send deletes it, so that the next request fetches a good copy from a peer.
func (g *Group) send(w http.ResponseWriter, r *http.Request, team, digest, contentType string) error {
	content, size, err := g.Open(team, digest)
	if err != nil {
		return err
	}
	status, start := http.StatusOK, int64(0)
	if text, ok := strings.CutSuffix(r.Header.Get("Range"), "-"); ok { // only "bytes=N-" is supported; HTTP allows ignoring other ranges
		if n, err := strconv.ParseInt(strings.TrimPrefix(text, "bytes="), 10, 64); err == nil && n > 0 && n < size {
			status, start = http.StatusPartialContent, n
			w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", start, size-1, size))
		}
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Length", strconv.FormatInt(size-start, 10))
	w.WriteHeader(status)
	if r.Method == http.MethodHead {
		return content.Close()
	}
	hash := sha256.New()
	skipped, _ := io.CopyN(hash, content, start)
	sent, _ := io.Copy(w, io.TeeReader(content, hash)) // the client notices if something is missing
	_ = content.Close()                                // close now: verify may delete the file, which fails on Windows if it's open
	abandoned := skipped+sent < size && r.Context().Err() != nil
	if !abandoned && fmt.Sprintf("sha256:%x", hash.Sum(nil)) != digest {
		g.Log.Warn("cannot send an upload", "team", team, "digest", digest, "error", g.verify(team, digest, anySize))
	}
	return nil
}
