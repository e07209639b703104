package about

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/fileapi"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/origin"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/duration"
)

// LogDir returns the folder of the log file, or "" if there is none.
func (d *Daemon) LogDir() string {
	if d.LogFile == "" {
		return ""
	}
	return filepath.Dir(d.LogFile)
}

// OpenLog opens the log file if the caller may read it. The caller must close it.
func (d *Daemon) OpenLog(ctx context.Context, who auth.Principal) (*os.File, fs.FileInfo, error) {
	if _, err := d.Control.Check(ctx, who, authorizer.AccessMesosLog, auth.Cluster{}); err != nil {
		return nil, nil, err
	}
	f, err := os.Open(d.LogFile)
	if err != nil {
		return nil, nil, fileapi.ErrNoFile
	}
	info, err := f.Stat()
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return f, info, nil
}

// SetVerbosity makes the log more verbose for a while, if the caller may do that.
func (d *Daemon) SetVerbosity(r *http.Request, who auth.Principal, verbosity uint32, lasts time.Duration) error {
	entry := auth.Entry{Principal: who, Action: "SET_LOGGING_LEVEL", Object: fmt.Sprintf("level %d for %v", verbosity, lasts)}
	if err := d.permit(r, entry, authorizer.SetLogLevel, auth.Cluster{}); err != nil {
		return err
	}
	d.Level.Raise(verbosity, lasts)
	return nil
}

// permit authorizes a request and records it in the audit log.
func (d *Daemon) permit(r *http.Request, entry auth.Entry, action authorizer.Action, object auth.Object) (err error) {
	if origin.Unknown(r) {
		return endpoint.Errorf(http.StatusForbidden, "Another site may have sent your browser here; use `mezzo log-level` or `mezzo profile` instead")
	}
	if entry.Revision, err = d.Control.Check(r.Context(), entry.Principal, action, object); err != nil {
		entry.Denied = err.Error()
	}
	entry.Address = r.RemoteAddr
	d.Audit.Record(r.Context(), entry)
	return endpoint.AccessError(err)
}

// toggle answers /logging/toggle. Without parameters, it responds with the verbosity.
func (d *Daemon) toggle(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if err := d.Control.CheckRead(r.Context(), who, "/logging/toggle"); err != nil {
		return endpoint.AccessError(err)
	}
	params, err := endpoint.Params(r)
	if err != nil {
		return err
	}
	if params.Has("level") || params.Has("duration") {
		verbosity, lasts, err := parseToggle(params)
		if err != nil {
			return err
		}
		if err := d.SetVerbosity(r, who, verbosity, lasts); err != nil {
			return err
		}
	}
	endpoint.Text(w, http.StatusOK, fmt.Sprintln(d.Level.Verbosity()))
	return nil
}

func parseToggle(params url.Values) (uint32, time.Duration, error) {
	for _, name := range []string{"level", "duration"} {
		if !params.Has(name) {
			return 0, 0, endpoint.BadRequest("Expecting '%s=value' in query.\n", name)
		}
	}
	verbosity, err := strconv.ParseUint(params.Get("level"), 10, 32)
	if err != nil {
		return 0, 0, endpoint.BadRequest("Invalid level '%.20s'.\n", params.Get("level"))
	}
	lasts, err := duration.Parse(params.Get("duration"))
	if err != nil {
		return 0, 0, endpoint.BadRequest("Invalid duration: %.200v.\n", err)
	}
	return uint32(verbosity), lasts, nil
}
