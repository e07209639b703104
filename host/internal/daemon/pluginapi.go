package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// pluginAPI serves the endpoints about a daemon's plugins. Mesos doesn't have them.
type pluginAPI struct {
	options Options
	host    *plugin.Host
	dir     string
	control *auth.Control
	audit   *auth.Auditor
	// read and write are the realms of authentication.
	read, write string
}

func (p *pluginAPI) routes() []endpoint.Route {
	return []endpoint.Route{
		{Path: "/plugins", Exact: true, Methods: []string{http.MethodGet}, Realm: p.read, Handler: p.list},
		{Path: "/plugins/reload", Exact: true, Methods: []string{http.MethodPost}, Realm: p.write, Handler: p.reload},
	}
}

// list responds with a JSON array of plugin.Status.
func (p *pluginAPI) list(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if err := p.control.CheckRead(r.Context(), who, "/plugins"); err != nil {
		return endpoint.AccessError(err)
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(p.host.List())
}

// reload reads the configuration again and restarts a plugin with it. The parameters are the plugin's kind and name. It
// responds with the new plugin.Status.
func (p *pluginAPI) reload(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	kind, name := r.URL.Query().Get("kind"), r.URL.Query().Get("name")
	object := &auth.Endpoint{Path: "/plugins/reload", Method: http.MethodPost}
	revision, err := p.control.Check(r.Context(), who, authorizer.GetEndpointWithPath, object)
	err = endpoint.AccessError(err)
	var now plugin.Status
	if err == nil {
		now, err = p.reloadNamed(r.Context(), kind, name)
	}
	entry := auth.Entry{Principal: who, Address: r.RemoteAddr, Action: "RELOAD_PLUGIN", Object: kind + " " + name, Revision: revision}
	if err != nil {
		entry.Denied, entry.Told = err.Error(), endpoint.IsForbidden(err)
	}
	p.audit.Record(r.Context(), entry)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(now)
}

func (p *pluginAPI) reloadNamed(ctx context.Context, kind, name string) (now plugin.Status, err error) {
	settings, err := config.Load(p.options.Path)
	if err != nil {
		return now, endpoint.Errorf(http.StatusConflict, "plugin not reloaded; its process is unchanged: %v", err)
	}
	specs, err := pluginSpecs(settings, p.dir, kind)
	if err != nil {
		return now, err
	}
	for _, s := range specs {
		if s.Name == name {
			if err := p.host.Reload(ctx, s); errors.Is(err, plugin.ErrNoPlugin) {
				return now, endpoint.Errorf(http.StatusConflict, "%v", err)
			} else if err != nil {
				return now, endpoint.Errorf(http.StatusConflict, "plugin not reloaded; its process is unchanged: %v", err)
			}
			reloaded, err := p.host.Plugin(kind, name)
			if err != nil {
				return now, err
			}
			return reloaded.Status(), nil
		}
	}
	return now, endpoint.Errorf(http.StatusNotFound, "%s has no plugin %q %q", p.options.Path, kind, name)
}
