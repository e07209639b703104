package agentapi

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

const volumesPath = "/volumes"

func (e *Endpoints) volumeRoutes() []endpoint.Route {
	post := []string{http.MethodPost}
	return []endpoint.Route{
		{Path: volumesPath, Methods: []string{http.MethodGet}, Realm: RealmRead, Exact: true, Handler: e.listVolumes},
		{Path: volumesPath + "/grow", Methods: post, Realm: RealmWrite, Handler: e.growVolume},
		{Path: volumesPath + "/delete", Methods: post, Realm: RealmWrite, Handler: e.deleteVolume},
	}
}

// listVolumes responds with the local volumes that the caller may see.
func (e *Endpoints) listVolumes(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	ctx := r.Context()
	if err := e.checkRoute(r, who, authorizer.ViewLocalVolume); err != nil {
		return endpoint.AccessError(err)
	}
	view, err := e.Control.View(ctx, who, authorizer.ViewLocalVolume)
	if err != nil {
		return endpoint.AccessError(err)
	}
	var all []containerizer.ManagedVolume
	if volumes := e.Agent.LocalVolumes(); volumes != nil {
		err = askPlugins(ctx, func() (err error) {
			all, err = volumes.ListVolumes(ctx)
			return err
		})
		if err != nil {
			return volumeError(err)
		}
	}
	visible := slices.AppendSeq([]containerizer.ManagedVolume{}, auth.Select(ctx, view, slices.Values(all), func(v containerizer.ManagedVolume) auth.Object {
		return e.volumeObject(v.Driver, v.Name)
	}))
	if err := view.Err(); err != nil {
		return endpoint.AccessError(err)
	}
	return endpoint.Respond(w, r, endpoint.TypeJSON, func(out io.Writer) error { return json.NewEncoder(out).Encode(map[string]any{"volumes": visible}) })
}

func (e *Endpoints) volumeObject(driver, name string) auth.LocalVolume {
	return auth.LocalVolume{Driver: driver, Name: name, Agent: e.Agent.State().Info.GetId().GetValue()}
}

func (e *Endpoints) growVolume(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	size, err := sdk.ParseBytes(r.URL.Query().Get("size"))
	if err != nil {
		return endpoint.BadRequest("Invalid 'size': %.200v", err)
	}
	return e.changeVolume(w, r, who, authorizer.GrowLocalVolume, func(v containerizer.ManagedVolumes, ctx context.Context, ref containerizer.VolumeRef) error { //nolint:revive // shaped like a method expression
		return v.GrowVolume(ctx, ref, uint64(size)) //nolint:gosec // never negative
	})
}

func (e *Endpoints) deleteVolume(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	return e.changeVolume(w, r, who, authorizer.DeleteLocalVolume, containerizer.ManagedVolumes.DeleteVolume)
}

// changeVolume changes the volume that the query names, if the caller may. The response is empty.
func (e *Endpoints) changeVolume(w http.ResponseWriter, r *http.Request, who auth.Principal, action authorizer.Action,
	change func(containerizer.ManagedVolumes, context.Context, containerizer.VolumeRef) error,
) error {
	query := r.URL.Query()
	ref := containerizer.VolumeRef{Driver: query.Get("driver"), Name: query.Get("name"), Principal: who.Name}
	if ref.Driver == "" || ref.Name == "" {
		return endpoint.BadRequest("Expecting 'driver' and 'name' in the query")
	}
	if _, err := e.currentState(); err != nil {
		return err
	}
	entry := auth.Entry{Action: strings.ToUpper(string(action)), Object: "volume " + auth.ID(ref.Driver+"/"+ref.Name)}
	if err := e.permitChange(r, who, action, e.volumeObject(ref.Driver, ref.Name), entry); err != nil {
		return err
	}
	volumes := e.Agent.LocalVolumes()
	if volumes == nil {
		return endpoint.Errorf(http.StatusNotImplemented, "This agent can't have volumes")
	}
	if err := change(volumes, r.Context(), ref); err != nil {
		return volumeError(err)
	}
	endpoint.Empty(w, http.StatusOK)
	return nil
}

func volumeError(err error) error {
	switch code := sdk.CodeOf(err); {
	case code == sdk.NotFound:
		return endpoint.Errorf(http.StatusNotFound, "%v", err)
	case code == sdk.InvalidArgument:
		return endpoint.BadRequest("%v", err)
	case code == sdk.Unimplemented:
		return endpoint.Errorf(http.StatusNotImplemented, "%v", err)
	case code.Final():
		return endpoint.Errorf(http.StatusConflict, "%v", err)
	}
	return endpoint.Unavailable(auth.RetryAfter, "%v", err)
}
