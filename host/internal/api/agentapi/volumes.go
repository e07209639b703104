package agentapi

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

const volumesPath = "/volumes"

func (e *Endpoints) volumeRoutes() []endpoint.Route {
	get, post, put := []string{http.MethodGet}, []string{http.MethodPost}, []string{http.MethodPut}
	streams := endpoint.In(admit.Streams)
	return []endpoint.Route{
		{Path: volumesPath, Methods: get, Realm: RealmRead, Exact: true, Handler: e.listVolumes},
		{Path: volumesPath + "/grow", Methods: post, Realm: RealmWrite, Handler: e.growVolume},
		{Path: volumesPath + "/delete", Methods: post, Realm: RealmWrite, Handler: e.deleteVolume},
		{Path: volumesPath + "/rename", Methods: post, Realm: RealmWrite, Handler: e.renameVolume},
		{Path: volumesPath + "/snapshot", Methods: post, Realm: RealmWrite, Class: streams, Handler: e.snapshotVolume},
		{Path: volumesPath + "/repack", Methods: post, Realm: RealmWrite, Class: streams, Handler: e.repackVolume},
		{Path: volumesPath + "/digest", Methods: get, Realm: RealmWrite, Class: streams, Handler: e.digestVolume},
		{Path: volumesPath + "/capture", Methods: post, Realm: RealmWrite, Class: streams, Handler: e.captureVolume},
		{Path: volumesPath + "/export", Methods: get, Realm: RealmWrite, Class: streams, Handler: e.exportVolume},
		{Path: volumesPath + "/import", Methods: put, Realm: RealmWrite, Class: streams, Body: endpoint.MessageOrStream, Handler: e.importVolume},
	}
}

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
	v, err := e.permitVolume(r, who, authorizer.GrowLocalVolume, "name")
	if err != nil {
		return err
	}
	return answerEmpty(w, v.all.GrowVolume(r.Context(), v.ref, uint64(size))) //nolint:gosec // never negative
}

func (e *Endpoints) deleteVolume(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	v, err := e.permitVolume(r, who, authorizer.DeleteLocalVolume, "name")
	if err != nil {
		return err
	}
	return answerEmpty(w, v.all.DeleteVolume(r.Context(), v.ref))
}

func answerEmpty(w http.ResponseWriter, err error) error {
	if err == nil {
		endpoint.Empty(w, http.StatusOK)
	}
	return volumeError(err)
}

type permittedVolume struct {
	all containerizer.ManagedVolumes
	ref containerizer.VolumeRef
}

// permitVolume authorizes a request and returns the volume that it names. The parameters are the query keys that hold
// volume names. The caller needs permission for the action on the first volume, and write permission on any others. On
// success, the request stops counting against the gate's concurrency limit, because the plugin does the rest of the work.
func (e *Endpoints) permitVolume(r *http.Request, who auth.Principal, action authorizer.Action, parameters ...string) (v permittedVolume, _ error) {
	query := r.URL.Query()
	v.ref = containerizer.VolumeRef{Driver: query.Get("driver"), Name: query.Get("name"), ID: query.Get("id"), Principal: who.Name}
	if _, err := e.currentState(); err != nil {
		return v, err
	}
	var needs []need
	var names []string
	for _, parameter := range parameters {
		name := query.Get(parameter)
		if v.ref.Driver == "" || name == "" {
			return v, endpoint.BadRequest("Expecting 'driver' and '%s' in the query", parameter)
		}
		needs = append(needs, need{authorizer.WriteLocalVolume, e.volumeObject(v.ref.Driver, name)})
		names = append(names, auth.ID(v.ref.Driver+"/"+name))
	}
	needs[0].action = action
	entry := auth.Entry{Action: strings.ToUpper(string(action)), Object: "volume " + strings.Join(names, " to ")}
	if err := e.permitChange(r, who, entry, needs...); err != nil {
		return v, explainOldPolicies(err, action)
	}
	if v.all = e.Agent.LocalVolumes(); v.all == nil {
		return v, endpoint.Errorf(http.StatusNotImplemented, "This agent can't have volumes")
	}
	admit.From(r.Context()).Pause()
	return v, nil
}

// explainOldPolicies adds upgrade advice when reading or writing a volume is denied. Policies before 0.3.0 deny both to all teams.
func explainOldPolicies(err error, action authorizer.Action) error {
	refusal, ok := errors.AsType[*endpoint.Error](err)
	if !ok || refusal.Status != http.StatusForbidden || action != authorizer.ReadLocalVolume && action != authorizer.WriteLocalVolume {
		return err
	}
	return endpoint.Errorf(refusal.Status, "%s. If the volume is your team's, the policies may be older than 0.3.0: an administrator "+
		"updates them with 'mezzo policy pull' and 'mezzo policy push', as docs/upgrade.md#policies shows", refusal.Text)
}

func volumeError(err error) error {
	switch code := sdk.CodeOf(err); {
	case err == nil:
		return nil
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
