package endpoint

import (
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// Unserved returns a route for an endpoint of Mesos that this release doesn't have. The response is a 501 that says so.
func Unserved(path, realm string, methods ...string) Route {
	return Route{
		Path: path, Methods: methods, Realm: realm,
		Handler: func(http.ResponseWriter, *http.Request, auth.Principal) error {
			return Errorf(http.StatusNotImplemented, "This release does not implement %s", path)
		},
	}
}
