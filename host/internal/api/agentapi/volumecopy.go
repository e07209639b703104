package agentapi

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"strconv"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// archiveMemory is how many bytes of an archive can be buffered between the agent and a plugin: gRPC's window, and two messages.
const archiveMemory = 6 << 20

func (e *Endpoints) snapshotVolume(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	v, err := e.permitVolume(r, who, authorizer.ReadLocalVolume, "name", "to")
	if err != nil {
		return err
	}
	made, err := v.all.SnapshotVolume(r.Context(), v.ref, r.URL.Query().Get("to"))
	return answerVolume(w, r, map[string]any{"id": made.ID, "paused_seconds": made.Paused.Seconds()}, err)
}

func (e *Endpoints) renameVolume(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	v, err := e.permitVolume(r, who, authorizer.WriteLocalVolume, "name", "to")
	if err != nil {
		return err
	}
	return answerVolume(w, r, map[string]any{}, v.all.RenameVolume(r.Context(), v.ref, r.URL.Query().Get("to")))
}

func (e *Endpoints) exportVolume(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	idle, err := strconv.ParseBool(cmp.Or(r.URL.Query().Get("idle"), "false"))
	if err != nil {
		return endpoint.BadRequest("Invalid 'idle': expecting true or false")
	}
	v, err := e.permitVolume(r, who, authorizer.ReadLocalVolume, "name")
	if err != nil {
		return err
	}
	if err := admit.From(r.Context()).Hold(archiveMemory); err != nil {
		return err
	}
	archive := &server.DigestWriter{Response: w, ContentType: "application/x-tar"}
	request := volume.ExportVolumeRequest{Idle: idle, Incremental: r.URL.Query().Get("incremental") == "true"}
	err = v.all.ExportVolume(r.Context(), v.ref, request, archive)
	if err != nil && archive.Begun() {
		e.Log.Info("export of a volume aborted", "volume", v.ref.Name, "error", err)
		panic(http.ErrAbortHandler) // so that the client sees that the archive is truncated
	}
	archive.Finish()
	return volumeError(err)
}

func (e *Endpoints) importVolume(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	size, err := sdk.ParseBytes(cmp.Or(r.URL.Query().Get("size"), "0"))
	if err != nil {
		return endpoint.BadRequest("Invalid 'size': %.200v", err)
	}
	v, err := e.permitVolume(r, who, authorizer.WriteLocalVolume, "name")
	if err == nil && v.ref.ID != "" { // an update deletes files
		_, err = e.permitVolume(r, who, authorizer.DeleteLocalVolume, "name")
	}
	if err != nil {
		return err
	}
	if err := admit.From(r.Context()).Hold(archiveMemory); err != nil {
		return err
	}
	defer endpoint.InterruptReads(w, r)()
	made, err := v.all.ImportVolume(r.Context(), v.ref, uint64(size), r.Body) //nolint:gosec // never negative
	return answerVolume(w, r, map[string]any{"id": made.ID, "sha256": made.Sha256}, err)
}

func (e *Endpoints) digestVolume(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	v, err := e.permitVolume(r, who, authorizer.ReadLocalVolume, "name")
	if err != nil {
		return err
	}
	digest, err := v.all.DigestVolume(r.Context(), v.ref)
	return answerVolume(w, r, map[string]any{"digest": digest}, err)
}

func (e *Endpoints) repackVolume(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	size, err := sdk.ParseBytes(r.URL.Query().Get("size"))
	if err != nil {
		return endpoint.BadRequest("Invalid 'size': %.200v", err)
	}
	v, err := e.permitVolume(r, who, authorizer.WriteLocalVolume, "name")
	if err != nil {
		return err
	}
	id, err := v.all.RepackVolume(r.Context(), v.ref, uint64(size)) //nolint:gosec // never negative
	return answerVolume(w, r, map[string]any{"id": id}, err)
}

func answerVolume(w http.ResponseWriter, r *http.Request, answer map[string]any, err error) error {
	if err != nil {
		return volumeError(err)
	}
	return endpoint.Respond(w, r, endpoint.TypeJSON, func(out io.Writer) error { return json.NewEncoder(out).Encode(answer) })
}
