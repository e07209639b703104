package web

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
)

// schedulerTime is the timeout for a request to a job scheduler. It's shorter than a page's own timeout.
const schedulerTime = 15 * time.Second

// jobs proxies /ui/jobs/v1/PATH to a job scheduler with the viewer's credentials. This gives the job pages the master's origin,
// so people sign in only once. The proxy contacts only u.Schedulers, never a framework's URL, because a tenant can set that URL.
func (u *UI) jobs(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	listed, _ := u.Schedulers.Get() // treat an invalid list as empty
	path, found := strings.CutPrefix(r.URL.RequestURI(), "/ui/jobs/v1/")
	// Never proxy for an anonymous viewer, because a scheduler trusts anonymous requests that come from its own machine.
	if !found || len(listed.Schedulers) == 0 || who.IsAnonymous() {
		return endpoint.NotFound()
	}
	if remoteauth.UseSession(r, nil); r.Header.Get("Authorization") == "" { // without this header, the request would be anonymous
		return endpoint.Unauthorized(r, "", auth.ErrNoCredentials)
	}
	body, err := endpoint.ReadBody(r)
	if err != nil {
		return err
	}
	admit.From(r.Context()).Pause() // free the concurrency slot, because the scheduler calls back to this master to check the viewer
	ctx, cancel := context.WithTimeout(r.Context(), schedulerTime)
	defer cancel()
	turn := u.scheduler.Load()
	address := listed.Schedulers[int(turn)%len(listed.Schedulers)].API
	out, err := http.NewRequestWithContext(ctx, r.Method, u.Scheme+"://"+address+"/v1/"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	out.Header = http.Header{"Authorization": r.Header["Authorization"], "X-Requested-With": r.Header["X-Requested-With"]}
	answer, err := u.Transport.RoundTrip(out)
	if r.Context().Err() == nil && (err != nil || answer.StatusCode == http.StatusServiceUnavailable) {
		u.scheduler.CompareAndSwap(turn, turn+1) // switch to the next scheduler, which the page's retry will then use
	}
	if err != nil {
		return endpoint.Unavailable(time.Second, "The job scheduler at %s doesn't answer: %s", address, err)
	}
	defer answer.Body.Close()
	w.Header().Set("Content-Type", endpoint.TypeJSON)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(answer.StatusCode)
	_, _ = io.Copy(w, answer.Body) // on error, the page fails to decode the partial body
	return nil
}
