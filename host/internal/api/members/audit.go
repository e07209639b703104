package members

import (
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/masterapi"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// AuditRoute returns the endpoint that searches this master's audit records. Followers answer too, since each master has its own records.
func (a *API) AuditRoute() endpoint.Route {
	return endpoint.Route{
		Path: audit.MasterPath, Exact: true, Methods: []string{http.MethodGet}, Realm: masterapi.RealmWrite, NoGuests: true, Handler: a.searchAudit,
	}
}

// searchAudit serves a GET, but authorizes it as a POST, because policies usually let everybody GET.
func (a *API) searchAudit(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	object := &auth.Endpoint{Path: audit.MasterPath, Method: http.MethodPost}
	if _, err := a.Control.Check(r.Context(), who, authorizer.GetEndpointWithPath, object); err != nil {
		return endpoint.AccessError(err)
	}
	query, err := audit.ParseQuery(r.URL.Query())
	if err != nil {
		return endpoint.BadRequest("%v", err)
	}
	result, err := a.Audit.Search(r.Context(), query)
	if err != nil {
		return err
	}
	return endpoint.RespondJSON(w, r, result)
}
