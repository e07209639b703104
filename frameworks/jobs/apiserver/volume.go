package apiserver

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

func isExport(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.Path == api.ExportPath
}

func listVolumes(t *access.Team, r *http.Request) (any, error) {
	return t.ListVolumes(r.Context())
}

// onVolume returns a handler that decodes a job.VolumeRequest from the JSON body, and passes it to call.
func onVolume[T any](kind job.OperationKind, call func(*access.Team, context.Context, job.VolumeRequest) (T, error)) route {
	return func(t *access.Team, r *http.Request) (any, error) {
		request := job.VolumeRequest{Kind: kind}
		if err := strictDecoder(r.Body).Decode(&request); err != nil {
			return nil, rest.NewError(http.StatusBadRequest, fmt.Sprintf("read the request: %v", err))
		}
		return call(t, r.Context(), request)
	}
}

// requestIn parses the query parameters that queryOf encodes.
func requestIn(r *http.Request) (job.VolumeRequest, error) {
	query := r.URL.Query()
	live, err := strconv.ParseBool(cmp.Or(query.Get("live"), "false"))
	if err != nil {
		return job.VolumeRequest{}, rest.NewError(http.StatusBadRequest, "live must be true or false")
	}
	return job.VolumeRequest{
		ID: query.Get("id"), Volume: query.Get("volume"), On: query.Get("on"), To: query.Get("to"), Size: query.Get("size"), Live: live,
	}, nil
}

func exportVolume(w http.ResponseWriter, r *http.Request) error {
	request, err := requestIn(r)
	if err != nil {
		return err
	}
	archive := &server.DigestWriter{Response: w, ContentType: "application/x-tar"}
	err = access.From(r.Context()).ExportVolume(r.Context(), request, archive)
	if err != nil && archive.Begun() {
		panic(http.ErrAbortHandler) // the client must not mistake a partial archive for a complete one
	}
	archive.Finish()
	return err
}

func importVolume(w http.ResponseWriter, r *http.Request) error {
	request, err := requestIn(r)
	if err != nil {
		return err
	}
	o, err := access.From(r.Context()).ImportVolume(r.Context(), request, r.Body)
	return rest.Reply(w, o, err)
}
