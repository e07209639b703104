package masterapi

import (
	"context"
	"io/fs"
	"net/http"
	"os"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/fileapi"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// logPath is the path of the only file that a master serves.
const logPath = "/master/log"

// logCalls returns the calls about the log.
func (e *Endpoints) logCalls() []call {
	return []call{
		{kind: master.Call_GET_LOGGING_LEVEL, fill: e.loggingLevel},
		{kind: master.Call_SET_LOGGING_LEVEL, needs: "set_logging_level", write: e.setLoggingLevel},
		{kind: master.Call_LIST_FILES, needs: "list_files", write: e.listFiles},
		{kind: master.Call_READ_FILE, needs: "read_file", write: e.readFile},
	}
}

// fileRoutes returns the endpoints for the log. Each master answers them itself.
func (e *Endpoints) fileRoutes() []endpoint.Route {
	return []endpoint.Route{
		{Path: "/files/read", Realm: RealmRead, Handler: e.files().Read},
		{Path: "/files/download", Realm: RealmRead, Handler: e.files().Download},
		{Path: "/files/browse", Realm: RealmRead, Handler: e.browse},
		{Path: "/files/debug", Realm: RealmRead, Handler: e.debugFiles},
	}
}

func (e *Endpoints) files() fileapi.Reader {
	return fileapi.Reader{Open: e.open}
}

func (e *Endpoints) open(ctx context.Context, who auth.Principal, path string) (*os.File, fs.FileInfo, error) {
	if path != logPath {
		return nil, nil, fileapi.ErrNoFile
	}
	return e.About.OpenLog(ctx, who)
}

func (e *Endpoints) loggingLevel(_ *http.Request, _ auth.Principal, r *master.Response) error {
	r.GetLoggingLevel = &master.Response_GetLoggingLevel{Level: new(e.About.Level.Verbosity())}
	return nil
}

func (e *Endpoints) setLoggingLevel(_ http.ResponseWriter, r *http.Request, who auth.Principal, c *master.Call, _ endpoint.Media) error {
	set := c.GetSetLoggingLevel()
	return e.About.SetVerbosity(r, who, set.GetLevel(), time.Duration(set.GetDuration().GetNanoseconds()))
}

func (e *Endpoints) readFile(w http.ResponseWriter, r *http.Request, who auth.Principal, c *master.Call, media endpoint.Media) error {
	file := c.GetReadFile()
	data, size, err := e.files().ReadFile(r, who, file.GetPath(), file.GetOffset(), file.Length)
	if err != nil {
		return err
	}
	return endpoint.Message(w, r, media, &master.Response{
		Type: master.Response_READ_FILE.Enum(), ReadFile: &master.Response_ReadFile{Size: &size, Data: data},
	})
}

// listFiles answers LIST_FILES. As in Mesos, a file is listed like an empty directory.
func (e *Endpoints) listFiles(w http.ResponseWriter, r *http.Request, who auth.Principal, c *master.Call, media endpoint.Media) error {
	if _, _, err := e.files().ReadFile(r, who, c.GetListFiles().GetPath(), 0, new(uint64)); err != nil {
		return err
	}
	return endpoint.Message(w, r, media, &master.Response{Type: master.Response_LIST_FILES.Enum(), ListFiles: &master.Response_ListFiles{}})
}

func (e *Endpoints) browse(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	path, err := fileapi.Path(r)
	if err != nil {
		return err
	}
	if _, _, err := e.files().ReadFile(r, who, path, 0, new(uint64)); err != nil {
		return err
	}
	return endpoint.Document(w, r, func(doc *document.Writer) {
		doc.BeginList("")
		doc.EndList()
	})
}

func (e *Endpoints) debugFiles(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if err := e.Control.CheckRead(r.Context(), who, "/files/debug"); err != nil {
		return endpoint.AccessError(err)
	}
	return endpoint.Document(w, r, func(doc *document.Writer) {
		doc.Begin("")
		if e.About.LogFile != "" {
			doc.Str(logPath, e.About.LogFile)
		}
		doc.End()
	})
}
