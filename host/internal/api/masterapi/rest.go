package masterapi

import (
	"bytes"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// restRoutes returns the older endpoints at which the HTTP method selects the call.
func (e *Endpoints) restRoutes() (routes []endpoint.Route) {
	byPath := map[string]map[string]endpoint.Handler{}
	for _, c := range e.calls {
		if c.method == "" {
			continue
		}
		if byPath[c.path] == nil {
			byPath[c.path] = map[string]endpoint.Handler{}
		}
		byPath[c.path][c.method] = e.submitJSON(c)
		if c.document != nil {
			byPath[c.path][c.method] = e.read(c)
		}
	}
	for path, handlers := range byPath {
		routes = append(routes, endpoint.Route{
			Path: path, Methods: slices.Sorted(maps.Keys(handlers)), Realm: RealmWrite,
			Handler: endpoint.LeaderOnly(e.Leadership, func(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
				return handlers[r.Method](w, r, who)
			}),
		})
	}
	return routes
}

// submitJSON returns a handler for a body that is a field of a call. It puts the rest of the call around it, so that the same limits apply.
func (e *Endpoints) submitJSON(c call) endpoint.Handler {
	before, after := `{"`+strings.ReplaceAll(c.body, ".", `":{"`)+`":`, strings.Repeat("}", 1+strings.Count(c.body, "."))
	return func(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
		if r.Header.Get("Content-Type") == endpoint.TypeRecordIO { // the gate hasn't booked such a body
			return endpoint.Errorf(http.StatusUnsupportedMediaType, "Expecting JSON, not %s", endpoint.TypeRecordIO)
		}
		whole, message := r.Clone(r.Context()), &operator.Call{}
		var value io.Reader = r.Body
		if r.Method == http.MethodDelete { // the rest of the path takes the place of a body
			_, name, _ := strings.Cut(r.URL.Path, c.path+"/")
			value = bytes.NewReader(document.AppendString(nil, name))
		}
		whole.Body = io.NopCloser(io.MultiReader(strings.NewReader(before), value, strings.NewReader(after)))
		whole.Header.Set("Content-Type", endpoint.TypeJSON) // as in Mesos, whatever the client says
		done, err := e.Calls.Read(whole, who, message)
		if err != nil {
			return err
		}
		defer done()
		return e.carryOut(w, r, who, c, func(s *master.State) (*target, error) { return c.change(s, message) })
	}
}
