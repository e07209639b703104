package about

import (
	"net/http"
	"net/http/pprof"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

const (
	profilePath = "/debug/pprof"
	// maxProfileSeconds limits how long a profile records.
	maxProfileSeconds = 300
)

// profile serves Go's profiles, such as /debug/pprof/heap. They slow the daemon down and show what it does for others, so policies
// see the method POST, as for requests that change something.
func (d *Daemon) profile(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	_, name, _ := strings.Cut(r.URL.Path, profilePath+"/")
	var serve http.HandlerFunc
	switch name {
	case "profile":
		serve = pprof.Profile
	case "trace":
		serve = pprof.Trace
	case "heap", "allocs", "goroutine":
		serve = pprof.Handler(name).ServeHTTP
	default:
		return endpoint.Errorf(http.StatusNotFound, "The profiles below %s/ are profile (for the CPU), heap, allocs, goroutine and trace", profilePath)
	}
	entry := auth.Entry{Principal: who, Action: "PROFILE", Object: name}
	if err := d.permit(r, entry, authorizer.GetEndpointWithPath, &auth.Endpoint{Path: profilePath, Method: http.MethodPost}); err != nil {
		return err
	}
	params, err := endpoint.Params(r)
	if err != nil {
		return err
	}
	if n, err := strconv.Atoi(params.Get("seconds")); params.Has("seconds") && (err != nil || n < 1 || n > maxProfileSeconds) {
		return endpoint.BadRequest("'seconds' must be a whole number from 1 to %d", maxProfileSeconds)
	}
	if name == "profile" || name == "trace" { // they mostly wait, and Go allows only one of each
		admit.From(r.Context()).Pause()
	}
	serve(w, r)
	return nil
}
