package admin

import (
	"cmp"
	"encoding/json"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Guard returns the agent's ID, or an error if the request would bypass the master's authentication or policies.
type Guard func(*http.Request, auth.Principal, authorizer.Action) (agent string, err error)

// VersionRoute returns the agent endpoint that rollouts use to change a plugin's version. The query parameters are
// "kind", "name", "version" and an optional "reason" (a plugin.Reason). It responds with the new plugin.Status.
func (p *API) VersionRoute(guard Guard) endpoint.Route {
	handler := func(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
		q := r.URL.Query()
		v := auth.PluginVersion{PluginKind: q.Get("kind"), Name: q.Get("name"), Version: q.Get("version")}
		why := cmp.Or(plugin.Reason(q.Get("reason")), plugin.Rollout)
		if v.PluginKind == "" || v.Name == "" || v.Version == "" || why != plugin.Rollout && why != plugin.Rollback && why != plugin.Undo {
			return endpoint.BadRequest("Expecting 'kind', 'name' and 'version', and 'reason' can be rollout, rollback or undo")
		}
		entry := auth.Entry{
			Principal: who, Address: r.RemoteAddr, Action: "CHANGE_PLUGIN_VERSION",
			Object: auth.ID(v.PluginKind) + " " + auth.ID(v.Name) + " " + auth.ID(v.Version),
		}
		var err error
		if v.Agent, err = guard(r, who, authorizer.ChangePluginVersion); err == nil {
			entry.Revision, err = p.Control.Check(r.Context(), who, authorizer.ChangePluginVersion, v)
		}
		if err == nil { // also require the right to reload, because a policy that predates this action may allow all unknown actions
			_, err = p.Control.Check(r.Context(), who, authorizer.GetEndpointWithPath, &auth.Endpoint{Path: "/plugins/reload", Method: http.MethodPost})
		}
		if err = endpoint.AccessError(err); err != nil {
			entry.Denied, entry.Told = err.Error(), endpoint.IsForbidden(err)
		}
		p.Audit.Record(r.Context(), entry) // write the audit entry first, because the version change might bring the agent down
		if err != nil {
			return err
		}
		return p.runVersion(w, r, v, why)
	}
	return endpoint.Route{Path: "/plugins/version", Exact: true, Methods: []string{http.MethodPost}, Realm: p.Write, Handler: handler}
}

func (p *API) runVersion(w http.ResponseWriter, r *http.Request, v auth.PluginVersion, why plugin.Reason) error {
	found, err := p.Host.Plugin(v.PluginKind, v.Name)
	if err != nil {
		return endpoint.Errorf(http.StatusNotFound, "%v", err)
	}
	admit.From(r.Context()).Pause() // let the admission gate admit other requests, because a download can take minutes
	if err := found.RunVersion(r.Context(), v.Version, why); err != nil {
		return endpoint.Errorf(http.StatusConflict, "%v", err)
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(found.Status())
}
