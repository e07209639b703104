package replica

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// folder is a directory with one JSON file per document. If its path is "", it stores nothing.
type folder string

// path returns the path of a document's file. The file is named after a hash of the key, because some file systems ignore case.
func (f folder) path(key document.Key) string {
	sum := sha256.Sum256([]byte(key.String()))
	return filepath.Join(string(f), fmt.Sprintf("%x.json", sum[:16]))
}

func (f folder) read() (map[document.Key]*document.Document, error) {
	documents := map[document.Key]*document.Document{}
	files, err := os.ReadDir(string(f))
	if f == "" || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return documents, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the copy of the shared documents: %w", err)
	}
	for _, file := range files {
		if filepath.Ext(file.Name()) != ".json" {
			continue
		}
		var d document.Document
		path := filepath.Join(string(f), file.Name())
		if err := jsonfile.Read(path, &d); err != nil {
			return nil, fmt.Errorf("read the copy of a shared document: %w; delete %s, and the masters send the document again", err, path)
		}
		documents[d.Key] = &d
	}
	return documents, nil
}

func (f folder) write(u document.Update) error {
	if f == "" {
		return nil
	}
	errs := []error{os.MkdirAll(string(f), 0o700)}
	for _, d := range u.Put {
		data, _ := json.Marshal(d) // can't fail
		errs = append(errs, atomicfile.Replace(f.path(d.Key), filepath.Join(string(f), "next"), data))
	}
	for _, key := range u.Removed {
		errs = append(errs, os.RemoveAll(f.path(key)))
	}
	if err := errors.Join(append(errs, atomicfile.SyncDir(string(f)))...); err != nil {
		return fmt.Errorf("save the copy of the shared documents: %w", err)
	}
	return nil
}
