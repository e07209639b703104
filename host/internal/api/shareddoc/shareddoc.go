// Package shareddoc serves the shared documents on the leading master. The client is in internal/cluster/replica.
// Package shareddoc imports the registry, clusterfile, host/internal/auth and other packages of host/internal/api.
package shareddoc

import (
	"bytes"
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/masterapi"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

const (
	// longPoll is how long a read waits for a document to change.
	longPoll = 20 * time.Second
	// maxValues limits the number of JSON values in a write, because a decoded value takes far more memory than its
	// text. The limit is enough for 1,000 changes.
	maxValues  = 8192
	maxWriteID = 64
	// recoveryName is the principal that the audit log shows for requests with the recovery token.
	recoveryName = "mezzo:recovery"
)

// API serves the shared documents from one master.
type API struct {
	endpoint.Leadership

	Store   *raftstore.Store
	Replica *replica.Replica
	Control *auth.Control
	Audit   *auth.Auditor
}

// Routes returns the endpoint.
func (a *API) Routes() []endpoint.Route {
	return []endpoint.Route{{
		Path: replica.Path, Methods: []string{http.MethodGet, http.MethodPost}, Realm: masterapi.RealmWrite, NoGuests: true,
		Also: a.recoverer, Handler: endpoint.LeaderOnly(a, a.serve),
	}}
}

func (a *API) recoverer(r *http.Request) (auth.Principal, error) {
	token, _ := auth.Bearer(r)
	if !strings.HasPrefix(token, raftstore.RecoveryPrefix) {
		return auth.Anonymous, auth.ErrNoCredentials
	}
	matches := func(valid string) bool { return subtle.ConstantTimeCompare([]byte(token), []byte(valid)) == 1 }
	if !slices.ContainsFunc(a.Store.RecoveryTokens(), matches) {
		return auth.Anonymous, endpoint.Errorf(http.StatusForbidden, "The recovery token isn't that of this cluster; use the data_dir of a running master")
	}
	return auth.Principal{Name: recoveryName}, nil
}

// authorize checks a path against the policies, unless the request has the recovery token. A login can have any name,
// even recoveryName, so authorize looks for the token itself and doesn't rely on the principal's name.
func (a *API) authorize(r *http.Request, who auth.Principal, method, path string) (revision string, err error) {
	if _, err := a.recoverer(r); err == nil {
		return "", nil
	}
	revision, err = a.Control.Check(r.Context(), who, authorizer.GetEndpointWithPath, &auth.Endpoint{Path: path, Method: method})
	return revision, endpoint.AccessError(err)
}

// pathOf returns the path that the policies decide about.
func pathOf(key document.Key) string {
	if key.Name == replica.PolicyReleases { // its author can make the authorizer remove any policy, and older rules don't know its path
		key.Name = "policies"
	}
	return replica.Path + "/" + key.String()
}

func (a *API) serve(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	_, rest, _ := strings.Cut(r.URL.Path, replica.Path)
	owner, name, _ := strings.Cut(strings.Trim(rest, "/"), "/")
	switch {
	case r.Method == http.MethodPost && owner == "":
		return a.write(w, r, who)
	case r.Method == http.MethodPost:
		return endpoint.BadRequest("Post changes to %s, and name the documents in the body", replica.Path)
	case owner == "":
		return a.list(w, r, who)
	}
	return a.get(w, r, who, document.Key{Owner: owner, Name: name})
}

func (a *API) list(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if _, err := a.authorize(r, who, http.MethodGet, replica.Path); err != nil {
		return err
	}
	all := []replica.Summary{}
	for _, d := range a.Replica.All() {
		if d.Audience != document.Private {
			all = append(all, replica.Summary{Key: d.Key, Version: d.Version, Audience: d.Audience, Revision: d.Revision(), Size: len(d.Data)})
		}
	}
	w.Header().Set(replica.PoliciesHeader, a.Control.Revision().ID)
	return endpoint.RespondJSON(w, r, all)
}

func (a *API) get(w http.ResponseWriter, r *http.Request, who auth.Principal, key document.Key) error {
	if err := key.Validate(); err != nil {
		return endpoint.BadRequest("%v", err)
	}
	d, err := a.read(r, who, key)
	if query := r.URL.Query(); err == nil && query.Has("known") && query.Get("known") == d.Revision() {
		if err := a.await(r.Context(), d); err != nil {
			return err
		}
		d, err = a.read(r, who, key) // read and authorize again: the caller's permissions may have changed during the wait
	}
	if err != nil {
		return err
	}
	if err := admit.From(r.Context()).Hold(2 * int64(len(d.Data))); err != nil { // account for the encoded response's memory
		return err
	}
	return endpoint.RespondJSON(w, r, d)
}

// read returns a document if the caller may read it. Policies usually allow every GET, so reads are authorized as POSTs.
// The exception is the list of job schedulers, which is authorized as a GET because all of their clients need it.
func (a *API) read(r *http.Request, who auth.Principal, key document.Key) (d document.Document, err error) {
	switch {
	case who.Scheduler && (key == replica.Teams || key == replica.Schedulers || key == replica.ClusterFile):
	case who.Scheduler && key == (document.Key{Owner: clusternet.Name, Name: clusternet.ReportName}):
	case key == replica.Schedulers:
		_, err = a.authorize(r, who, http.MethodGet, pathOf(key))
	default:
		_, err = a.authorize(r, who, http.MethodPost, pathOf(key))
	}
	if err != nil {
		return d, err
	}
	if d = a.Replica.Get(key); d.Audience == document.Private {
		return document.Document{}, endpoint.Errorf(http.StatusForbidden, "Document %s is private, so it never leaves the masters", key)
	}
	d.Key = key
	return d, nil
}

// await waits up to longPoll for a document to change. A waiting request doesn't count against the server's concurrency limit.
func (a *API) await(ctx context.Context, known document.Document) error {
	ticket := admit.From(ctx)
	ticket.Pause()
	waiting, cancel := context.WithTimeout(ctx, longPoll)
	defer cancel()
	_ = a.Replica.Watch(waiting, func(key document.Key) bool { return key == known.Key }, func(document.Update) error {
		if a.Replica.Get(known.Key).Version != known.Version {
			cancel()
		}
		return nil
	}) // ignore the error, because Watch returns only when the context ends
	if ctx.Err() != nil || !a.Leader().Ready {
		return endpoint.NotLeading()
	}
	return ticket.Resume(admit.Reads)
}

// write authorizes and applies a write, and records it in the audit log.
func (a *API) write(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	request, err := readRequest(r)
	if err != nil {
		return err
	}
	entry := auth.Entry{Principal: who, Address: r.RemoteAddr, Action: "WRITE_DOCUMENTS", Object: describe(request)}
	var fileRecords []auth.Entry
	for _, c := range request.Changes {
		if who.Scheduler && c.Key == replica.Schedulers { // master machines use the scheduler login to add or remove their entries in this list
			continue
		}
		if entry.Revision, err = a.authorize(r, who, http.MethodPost, pathOf(c.Key)); err == nil && c.Key == replica.ClusterFile {
			fileRecords, err = a.checkClusterFile(r, who, c)
		}
		if err != nil {
			break
		}
	}
	var answer replica.WriteResponse
	if err == nil {
		answer.Version, err = a.Store.WriteOnce(r.Context(), request.ID, request.Changes...)
		err = storeError(err)
	}
	if err != nil {
		entry.Denied = err.Error()
		a.Audit.Record(r.Context(), entry)
		return err
	}
	// The steps of a rollout that only renew its lease, or move its machines on, get no record.
	if len(request.Changes) > 1 || request.Changes[0].Key != replica.ClusterFile {
		a.Audit.Record(r.Context(), entry)
	}
	for _, record := range fileRecords {
		entry.Action, entry.Object = record.Action, record.Object
		a.Audit.Record(r.Context(), entry)
	}
	return endpoint.RespondJSON(w, r, answer)
}

func readRequest(r *http.Request) (request replica.WriteRequest, err error) {
	body, err := endpoint.ReadBody(r)
	if err != nil {
		return request, err
	}
	if bytes.Count(body, []byte(",")) > maxValues {
		return request, endpoint.Errorf(http.StatusRequestEntityTooLarge, "The request has too many changes; send at most 1,000 at a time")
	}
	if err := admit.From(r.Context()).Hold(int64(len(body))); err != nil { // account for the decoded documents' memory
		return request, err
	}
	if err := json.Unmarshal(body, &request); err != nil {
		return request, endpoint.BadRequest("Failed to parse body into JSON: %v", err)
	}
	if len(request.ID) > maxWriteID {
		return request, endpoint.BadRequest("The ID of a write can have at most %d bytes", maxWriteID)
	}
	if err := (registry.WriteDocuments{Changes: request.Changes}).Validate(); err != nil {
		return request, endpoint.BadRequest("%v", err)
	}
	return request, nil
}

// describe returns the Object field for a write's audit record. It puts request.Note after the keys, because the note is untrusted text.
func describe(request replica.WriteRequest) string {
	var keys []string
	for _, c := range request.Changes {
		keys = append(keys, c.Key.String())
	}
	if request.Note == "" {
		return strings.Join(keys, ", ")
	}
	return strings.Join(keys, ", ") + ": " + request.Note
}

func storeError(err error) error {
	switch {
	case errors.Is(err, replica.ErrNoLeader):
		return endpoint.NotLeading()
	case errors.Is(err, document.ErrConflict):
		return endpoint.Errorf(http.StatusPreconditionFailed, "%v", err)
	case errors.Is(err, registry.ErrFull):
		return endpoint.Errorf(http.StatusRequestEntityTooLarge, "%v", err)
	}
	return err
}
