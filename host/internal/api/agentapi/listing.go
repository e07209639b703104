package agentapi

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/fileapi"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/container/history"
	"github.com/mezzo-cluster/mezzo/internal/container/timemark"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// pageSize is how many files of a directory are in memory at a time.
const pageSize = 4096

// entryBytes estimates the memory for a file of a page.
const entryBytes = 512

// listing reads the files in a directory. A task may have created millions, so they are read while the response is
// written.
type listing struct {
	dir      *os.File // nil if the path is a file
	path     string
	owners   owners
	canceled func() error // returns an error if the client has disconnected
	err      error        // why files are missing
	ticket   *admit.Ticket
	booked   int // how many files the ticket is charged for
}

// entry is one file in a listing.
type entry struct {
	path string
	info fs.FileInfo
	file
}

// list opens the directory with the given path. The caller must close the listing.
func (e *Endpoints) list(r *http.Request, who auth.Principal, p string) (*listing, error) {
	f, info, err := e.open(r.Context(), who, p)
	if err != nil {
		return nil, err
	}
	l := &listing{dir: f, path: p, owners: e.owners, canceled: r.Context().Err, ticket: admit.From(r.Context())}
	if !info.IsDir() {
		l.close()
		l.dir = nil
	}
	return l, nil
}

func (l *listing) close() {
	if l.dir != nil {
		_ = l.dir.Close() // it was only read
	}
}

// each yields the files. It reads and sorts one page of files at a time, so a directory with several pages isn't sorted as
// a whole.
func (l *listing) each(yield func(entry) bool) {
	if l.dir != nil {
		_, l.err = l.dir.Seek(0, io.SeekStart)
	}
	for l.dir != nil && l.err == nil {
		page, err := l.dir.ReadDir(pageSize)
		if len(page) > l.booked {
			if l.err = l.ticket.Hold(int64(len(page)-l.booked) * entryBytes); l.err != nil {
				return
			}
			l.booked = len(page)
		}
		slices.SortFunc(page, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
		for _, item := range page {
			info, err := item.Info()
			name := path.Join(l.path, item.Name())
			if err != nil || history.IsFile(name) || timemark.IsFile(item.Name()) { // after an error, the file was just deleted
				continue
			}
			if !yield(entry{path: name, info: info, file: l.owners.describe(info)}) {
				return
			}
		}
		if errors.Is(err, io.EOF) {
			return
		}
		if err == nil {
			err = l.canceled()
		}
		if err != nil {
			l.err = fmt.Errorf("read directory %s: %w", l.path, err)
			return
		}
	}
}

// listFiles answers LIST_FILES.
func (e *Endpoints) listFiles(w http.ResponseWriter, r *http.Request, who auth.Principal, c *agent.Call, media endpoint.Media) error {
	files, err := e.list(r, who, c.GetListFiles().GetPath())
	if err != nil {
		return fileapi.Error(err, "", "list")
	}
	defer files.close()
	body := endpoint.Part{Name: "list_files", Lists: []endpoint.List{
		{Name: "file_infos", Each: endpoint.Messages(files.each, entry.message), OmitEmpty: true},
	}}
	response := &agent.Response{Type: agent.Response_LIST_FILES.Enum()}
	return endpoint.Large(w, r, media, response, body, func() error { return files.err })
}

func (e entry) message() *mesos.FileInfo {
	return &mesos.FileInfo{
		Path: &e.path, Nlink: &e.nlink, Size: proto.Uint64(uint64(e.info.Size())), //nolint:gosec // not below 0
		Mtime: &mesos.TimeInfo{Nanoseconds: proto.Int64(e.info.ModTime().UnixNano())},
		Mode:  &e.mode, Uid: &e.uid, Gid: &e.gid,
	}
}
