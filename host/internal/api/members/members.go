// Package members serves the endpoints about the masters of a cluster and their registry, and tells clients where the masters are.
// It imports the registry, host/internal/auth and other packages of host/internal/api.
package members

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/masterapi"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// API is one master's view of the members.
type API struct {
	endpoint.Leadership

	Conf    *config.Master
	Store   *raftstore.Store
	Control *auth.Control
	Audit   *auth.Auditor
	// Advertised is this master's address for clients.
	Advertised string
	// Leading returns the published state and this master's description, or nil while it isn't the leader.
	Leading func() (*master.State, *mesos.MasterInfo)
}

const (
	mastersPath  = "/masters"
	registryPath = "/registrar(1)/registry"
	backupPath   = "/registry/backup"
	// maxMasterName is the maximum length of a master's name or address in a request.
	maxMasterName = 300
	// surveyTime is the minimum time that a request for the masters takes, even if the client hangs up. Each one needs a new connection to every master, and
	// a closed connection keeps its port for a minute.
	surveyTime = 20 * time.Millisecond
)

// Routes returns the endpoints.
func (a *API) Routes() []endpoint.Route {
	get := []string{http.MethodGet}
	return []endpoint.Route{
		{Path: mastersPath, Exact: true, Methods: get, Realm: masterapi.RealmRead, Apart: " (masters)", Handler: a.list},
		{Path: registryPath, Exact: true, Methods: get, Realm: masterapi.RealmRead, Handler: endpoint.LeaderOnly(a, a.read(registryPath, a.registrar))},
		a.audited("/masters/join", "JOIN_MASTER", func(ctx context.Context, name string, dryRun bool) (any, error) {
			return a.Store.Join(ctx, name, dryRun)
		}),
		a.audited("/masters/leave", "REMOVE_MASTER", func(ctx context.Context, name string, dryRun bool) (any, error) {
			return a.Store.Leave(ctx, name, dryRun)
		}),
		a.backupRoute(),
	}
}

// backupRoute responds with a registry.Snapshot, or for the parameter sealed, with a registry.SealedBackup. A backup has the masters'
// secret. Policies usually let everybody GET, so this is a POST.
func (a *API) backupRoute() endpoint.Route {
	const action = "BACK_UP_REGISTRY"
	plain := a.audited(backupPath, action, func(context.Context, string, bool) (any, error) { return a.Store.Backup() })
	sealed := a.audited(backupPath, action, func(context.Context, string, bool) (any, error) { return a.Store.SealedBackup() })
	either := plain
	either.Handler = func(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
		if r.URL.Query().Has("sealed") {
			return sealed.Handler(w, r, who)
		}
		return plain.Handler(w, r, who)
	}
	return either
}

// list responds with an array of raftstore.Member. If there is no leader, any member answers: that's when operators need it most.
func (a *API) list(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if !a.Store.IsMember() {
		return endpoint.Unavailable(time.Second, "%s", NotMember(a.Conf))
	}
	answer := a.read(mastersPath, func(ctx context.Context, who auth.Principal) (any, error) {
		rested := time.After(surveyTime)
		defer func() { <-rested }()
		members, visible := a.Store.Members(ctx), a.revisionsFor(ctx, who)
		for i := range members {
			members[i].Revisions = visible(members[i].Revisions)
		}
		return members, nil
	})
	if a.Leader().Address != "" {
		answer = endpoint.LeaderOnly(a, answer)
	}
	return answer(w, r, who)
}

// revisionsFor returns a function that removes a daemon's report on the cluster's file, unless a principal may read that file.
// A report has values of settings, and errors that quote the machine's own file.
func (a *API) revisionsFor(ctx context.Context, who auth.Principal) func(*replica.Revisions) *replica.Revisions {
	file := &auth.Endpoint{Path: replica.Path + "/" + replica.ClusterFile.String(), Method: http.MethodPost}
	allowed, err := a.Control.Sees(ctx, who, authorizer.GetEndpointWithPath, file)
	return func(r *replica.Revisions) *replica.Revisions {
		if r == nil || who.Scheduler || allowed && err == nil {
			return r
		}
		public := *r
		public.Settings, public.Backup = nil, nil
		return &public
	}
}

// read returns a handler that authorizes a read and responds with JSON.
func (a *API) read(path string, value func(context.Context, auth.Principal) (any, error)) endpoint.Handler {
	return func(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
		if err := a.Control.CheckRead(r.Context(), who, path); err != nil {
			return endpoint.AccessError(err)
		}
		v, err := value(r.Context(), who)
		if err != nil {
			return err
		}
		return endpoint.RespondJSON(w, r, v)
	}
}

// audited returns the route of a POST with the parameters master and dry_run. It authorizes it, and writes it to the audit log.
func (a *API) audited(path, action string, do func(ctx context.Context, name string, dryRun bool) (any, error)) endpoint.Route {
	handle := func(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
		name := r.URL.Query().Get("master")
		dryRun, err := strconv.ParseBool(cmp.Or(r.URL.Query().Get("dry_run"), "false"))
		if err != nil || len(name) > maxMasterName {
			return endpoint.BadRequest("Expecting 'master=ADDRESS', and true or false for 'dry_run'")
		}
		var result any
		entry := auth.Entry{Principal: who, Address: r.RemoteAddr, Action: action, Object: name}
		// With the cluster's key, a master's machine joins, leaves and makes encrypted backups, whatever the policies say.
		isPlainBackup := path == backupPath && !r.URL.Query().Has("sealed")
		if !who.Scheduler || isPlainBackup {
			entry.Revision, err = a.Control.Check(r.Context(), who, authorizer.GetEndpointWithPath, &auth.Endpoint{Path: path, Method: http.MethodPost})
		}
		if err = endpoint.AccessError(err); err == nil {
			result, err = do(r.Context(), name, dryRun)
			err = storeError(err)
		}
		if err != nil {
			entry.Denied = err.Error()
			a.Audit.Record(r.Context(), entry)
			return err
		}
		if !dryRun || path == backupPath { // a backup has no dry run
			a.Audit.Record(r.Context(), entry)
		}
		return endpoint.RespondJSON(w, r, result)
	}
	return endpoint.Route{
		Path: path, Exact: true, Methods: []string{http.MethodPost}, Realm: masterapi.RealmWrite, NoGuests: true, Handler: endpoint.LeaderOnly(a, handle),
	}
}

// storeError gives an error of the store its HTTP status.
func storeError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raftstore.ErrNotLeader), errors.Is(err, raftstore.ErrBusy):
		return endpoint.Unavailable(time.Second, "%v", err)
	case errors.Is(err, raftstore.ErrNoMember):
		return endpoint.Errorf(http.StatusNotFound, "%v", err)
	}
	return endpoint.Errorf(http.StatusConflict, "%v", err)
}

// registrar returns the registry in Mesos's format. It leaves out reserved resources and the maintenance schedule, because not
// everybody may see them.
func (a *API) registrar(ctx context.Context, who auth.Principal) (any, error) {
	type object = map[string]any
	published, self := a.Leading()
	state, err := a.Store.State()
	if published == nil || err != nil {
		return nil, ErrNotLeading
	}
	agents := []object{}
	for _, id := range slices.Sorted(maps.Keys(state.Agents)) {
		info := &mesos.AgentInfo{}
		if err := proto.Unmarshal(state.Agents[id].Info, info); err != nil {
			return nil, fmt.Errorf("decode agent %s: %w", id, err)
		}
		info.Resources = slices.DeleteFunc(info.Resources, func(r *mesos.Resource) bool { return len(r.GetReservations()) > 0 })
		text, err := mesosjson.Marshal(info)
		if err != nil {
			return nil, fmt.Errorf("encode agent %s: %w", id, err)
		}
		agents = append(agents, withDeactivation(object{"info": json.RawMessage(text)}, state, id))
	}
	lost := func(since map[string]time.Time) object {
		list := []object{}
		for _, id := range slices.Sorted(maps.Keys(since)) {
			list = append(list, withDeactivation(object{"id": object{"value": id}, "timestamp": object{"nanoseconds": since[id].UnixNano()}}, state, id))
		}
		return object{"slaves": list}
	}
	v, err := view.New(ctx, a.Control, who, published)
	if err != nil {
		return nil, endpoint.AccessError(err)
	}
	quotas, weights := []any{}, []object{}
	for _, role := range v.WithQuota(ctx) {
		quotas = append(quotas, v.QuotaConfig(role))
	}
	for _, w := range v.Weights(ctx) {
		weights = append(weights, object{"info": w})
	}
	if err := v.Err(); err != nil {
		return nil, endpoint.AccessError(err)
	}
	leader, err := mesosjson.Marshal(self)
	return object{
		"master": object{"info": json.RawMessage(leader)}, "slaves": object{"slaves": agents}, "unreachable": lost(state.Unreachable), "gone": lost(state.Gone),
		"quota_configs": quotas, "weights": weights,
	}, err
}

// withDeactivation adds to an agent's entry whether it's deactivated or drained.
func withDeactivation(entry map[string]any, state *registry.State, agent string) map[string]any {
	d, found := state.Deactivated[agent]
	if found {
		entry["deactivated"] = true
	}
	if info := (&master.Deactivation{Deactivation: d}).DrainInfo(); info != nil {
		text, _ := mesosjson.Marshal(info) // it has all required fields
		entry["drain_info"] = json.RawMessage(text)
	}
	return entry
}

// ErrNotLeading is returned for requests while this master isn't the leader.
var ErrNotLeading = endpoint.Unavailable(time.Second, "This master is no longer the leader")
