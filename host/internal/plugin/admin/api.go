package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// API serves the endpoints about a daemon's plugins. Mesos doesn't have them.
type API struct {
	Host *plugin.Host
	// Path is the path of the configuration, and Dir the folder with the plugins.
	Path, Dir string
	Control   *auth.Control
	Audit     *auth.Auditor
	// Read and Write are the authentication realms for the read-only endpoints and for those that make changes.
	Read, Write string
}

// Routes returns the endpoints.
func (p *API) Routes() []endpoint.Route {
	return []endpoint.Route{
		{Path: "/plugins", Exact: true, Methods: []string{http.MethodGet}, Realm: p.Read, Handler: p.list},
		{Path: "/plugins/reload", Exact: true, Methods: []string{http.MethodPost}, Realm: p.Write, Handler: p.reload},
	}
}

// list responds with a JSON array of plugin.Status.
func (p *API) list(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if err := p.Control.CheckRead(r.Context(), who, "/plugins"); err != nil {
		return endpoint.AccessError(err)
	}
	all, revision := p.Host.List(), p.Control.Revision()
	for i := range all {
		if all[i].Kind == "authorizer" && revision.ID != "" {
			all[i].Policies = &report.Policies{
				Revision: revision.ID, Shared: revision.SharedPolicies, SharedTeams: revision.SharedTeams, Jobs: string(revision.Jobs), Loaded: revision.Loaded,
			}
		}
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(all)
}

// reload rereads the configuration and restarts the plugin that the query parameters "kind" and "name" select. It
// responds with the new plugin.Status.
func (p *API) reload(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	kind, name := r.URL.Query().Get("kind"), r.URL.Query().Get("name")
	object := &auth.Endpoint{Path: "/plugins/reload", Method: http.MethodPost}
	revision, err := p.Control.Check(r.Context(), who, authorizer.GetEndpointWithPath, object)
	err = endpoint.AccessError(err)
	var now plugin.Status
	if err == nil {
		now, err = p.reloadNamed(r.Context(), kind, name)
	}
	entry := auth.Entry{Principal: who, Address: r.RemoteAddr, Action: "RELOAD_PLUGIN", Object: kind + " " + name, Revision: revision}
	if err != nil {
		entry.Denied, entry.Told = err.Error(), endpoint.IsForbidden(err)
	}
	p.Audit.Record(r.Context(), entry)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(now)
}

func (p *API) reloadNamed(ctx context.Context, kind, name string) (now plugin.Status, err error) {
	settings, err := config.Load(p.Path)
	if err != nil {
		return now, endpoint.Errorf(http.StatusConflict, "plugin not reloaded; its process is unchanged: %v", err)
	}
	specs, err := Specs(settings, p.Dir, kind)
	if err != nil {
		return now, err
	}
	for _, s := range append(specs, p.Host.BuiltIn(kind)...) {
		if s.Name == name {
			if err := p.Host.Reload(ctx, s); errors.Is(err, plugin.ErrNoPlugin) {
				return now, endpoint.Errorf(http.StatusConflict, "%v", err)
			} else if err != nil {
				return now, endpoint.Errorf(http.StatusConflict, "plugin not reloaded; its process is unchanged: %v", err)
			}
			reloaded, err := p.Host.Plugin(kind, name)
			if err != nil {
				return now, err
			}
			return reloaded.Status(), nil
		}
	}
	return now, endpoint.Errorf(http.StatusNotFound, "%s has no plugin %q %q", p.Path, kind, name)
}
