package agentapi

import (
	"cmp"
	"io/fs"
	"maps"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/fileapi"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// files returns the reader of sandboxes and of the log.
func (e *Endpoints) files() fileapi.Reader {
	return fileapi.Reader{Open: e.open}
}

// browse answers /files/browse.
func (e *Endpoints) browse(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	p, err := fileapi.Path(r)
	if err != nil {
		return err
	}
	files, err := e.list(r, who, p)
	if err != nil {
		return fileapi.Error(err, "", "browse")
	}
	defer files.close()
	return endpoint.DocumentOrError(w, r, func(doc *document.Writer) error {
		doc.BeginList("")
		for file := range files.each {
			doc.Begin("")
			doc.Str("gid", file.gid)
			doc.Str("mode", modeText(file.info.Mode()))
			doc.Int("mtime", file.info.ModTime().Unix())
			doc.Int("nlink", int64(file.nlink))
			doc.Str("path", file.path)
			doc.Int("size", file.info.Size())
			doc.Str("uid", file.uid)
			doc.End()
		}
		doc.EndList()
		return files.err
	})
}

// modeText formats a mode like ls does: drwxr-xr-x.
func modeText(m fs.FileMode) string {
	kind := "-"
	switch {
	case m.IsDir():
		kind = "d"
	case m&fs.ModeSymlink != 0:
		kind = "l"
	case m&fs.ModeNamedPipe != 0:
		kind = "p"
	case m&fs.ModeSocket != 0:
		kind = "s"
	case m&fs.ModeCharDevice != 0:
		kind = "c"
	case m&fs.ModeDevice != 0:
		kind = "b"
	}
	return kind + m.Perm().String()[1:]
}

// debug answers /files/debug with the virtual paths, and their directories, of the sandboxes that the caller may read.
func (e *Endpoints) debug(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if err := e.Control.CheckRead(r.Context(), who, "/files/debug"); err != nil {
		return endpoint.AccessError(err)
	}
	view, err := e.Control.View(r.Context(), who, authorizer.AccessSandbox)
	if err != nil {
		return endpoint.AccessError(err)
	}
	s, err := e.currentState()
	if err != nil {
		return err
	}
	paths, v := map[string]string{}, &viewer{}
	for box := range sandboxes(s) {
		if !view.Allows(r.Context(), executorObject(s, v.frameworkObject(box.framework), box.executor)) {
			continue
		}
		for _, p := range append(box.virtual()[:1], box.executor.Directory) {
			if _, later := paths[p]; !later {
				paths[p] = box.executor.Directory
			}
		}
	}
	if err := cmp.Or(view.Err(), v.err); err != nil {
		return endpoint.AccessError(err)
	}
	return endpoint.Document(w, r, func(doc *document.Writer) {
		doc.Begin("")
		for _, p := range sortedKeys(paths) {
			doc.Str(p, paths[p])
		}
		doc.End()
	})
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
