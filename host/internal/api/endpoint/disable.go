package endpoint

import (
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// Route returns the route that answers requests for a path.
func (m *Mux) Route(path string) (Route, bool) { return m.find(path) }

// Disable makes an endpoint refuse all requests, however they spell its path. It reports whether there is such an endpoint.
// Call it before the Mux serves requests.
func (m *Mux) Disable(path string) bool {
	route, ok := m.routes[m.trimAlias(path)]
	if ok {
		m.routes[route.Path] = Route{Path: route.Path, Exact: route.Exact, Handler: func(http.ResponseWriter, *http.Request, auth.Principal) error {
			return Errorf(http.StatusForbidden, "Endpoint '%s' is disabled", route.Path)
		}}
	}
	return ok
}
