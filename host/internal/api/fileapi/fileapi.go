// Package fileapi serves the contents of files as Mesos does. The daemons decide which files there are and who may read them.
//
// It imports neither host/internal/master nor host/internal/agent.
package fileapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"mime"
	"net/http"
	"os"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// ErrNoFile is the error for a path that can't be read, or that the caller may not know about.
var ErrNoFile = errors.New("no such file")

// Reader serves files.
type Reader struct {
	// Open opens a file or directory if the caller may read it.
	Open func(ctx context.Context, who auth.Principal, path string) (*os.File, fs.FileInfo, error)
}

// ReadFile returns the answer to READ_FILE: a part of a file, and the file's size. length may be nil.
func (e Reader) ReadFile(r *http.Request, who auth.Principal, path string, offset uint64, length *uint64) ([]byte, uint64, error) {
	if length == nil {
		length = new(uint64(maxRead))
	}
	data, size, err := e.piece(r, who, path, clamp(offset), clamp(*length))
	return append([]byte{}, data...), uint64(size), Error(err, "", "read") //nolint:gosec // not below 0
}

// clamp limits n to the largest int64, which is also the longest possible file.
func clamp(n uint64) int64 { return int64(min(n, math.MaxInt64)) } //nolint:gosec // it fits now

// maxRead is the maximum number of bytes in the response to a read: 16 pages, as in Mesos.
const maxRead = 16 * 4096

// errDirectory is the error for reading a directory as if it were a file.
var errDirectory = errors.New("is a directory")

// Error converts an error about a file to a response: a 404 with the given text, or a 400 for a directory. verb
// says what the caller wanted to do.
func Error(err error, text, verb string) error {
	switch {
	case errors.Is(err, ErrNoFile):
		return endpoint.Errorf(http.StatusNotFound, "%s", text)
	case errors.Is(err, errDirectory):
		return endpoint.BadRequest("Cannot %s a directory.", verb)
	}
	return endpoint.AccessError(err)
}

// Path returns the parameter path of a request.
func Path(r *http.Request) (string, error) {
	params, err := endpoint.Params(r)
	if p := params.Get("path"); p != "" || err != nil {
		return p, err
	}
	return "", endpoint.BadRequest("Expecting 'path=value' in query.\n")
}

// piece reads part of a file. It also returns the size of the file.
func (e Reader) piece(r *http.Request, who auth.Principal, p string, offset, length int64) (data []byte, size int64, err error) {
	f, info, err := e.Open(r.Context(), who, p)
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = f.Close() }()
	if info.IsDir() {
		return nil, 0, errDirectory
	}
	if offset >= info.Size() {
		return nil, info.Size(), nil
	}
	data = make([]byte, min(length, maxRead, info.Size()-offset))
	const copies = 4 // with the encoded response
	if err := admit.From(r.Context()).Hold(copies * int64(len(data))); err != nil {
		return nil, 0, err
	}
	n, err := f.ReadAt(data, offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, fmt.Errorf("read %s: %w", p, err)
	}
	return data[:n], info.Size(), nil
}

// Read answers /files/read. An offset of -1 asks for the size of the file.
func (e Reader) Read(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	p, err := Path(r)
	if err != nil {
		return err
	}
	offset, err := number(r, "offset", -1)
	if err != nil {
		return err
	}
	length, err := number(r, "length", math.MaxInt64)
	if err != nil {
		return err
	}
	ask := offset
	if offset == -1 {
		ask = math.MaxInt64
	}
	data, size, err := e.piece(r, who, p, ask, length)
	if err != nil {
		return Error(err, "", "read")
	}
	if offset == -1 {
		offset = size
	}
	return endpoint.Document(w, r, func(doc *document.Writer) {
		doc.Begin("")
		doc.Str("data", string(data))
		doc.Int("offset", offset)
		doc.End()
	})
}

// number returns a number from the parameters. If the parameter is missing or -1, it returns otherwise. Any other negative
// number is an error.
func number(r *http.Request, name string, otherwise int64) (int64, error) {
	params, err := endpoint.Params(r)
	text := params.Get(name)
	if text == "" || err != nil {
		return otherwise, err
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, endpoint.BadRequest("Failed to parse %s: Failed to convert '%s' to number.\n", name, text)
	}
	if n < -1 {
		return 0, endpoint.BadRequest("Negative %s provided: %d.\n", name, n)
	}
	if n == -1 {
		return otherwise, nil
	}
	return n, nil
}

// Download answers /files/download. It makes browsers save the file instead of showing it: the file comes from a task,
// and must not run as a page of the agent.
func (e Reader) Download(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	p, err := Path(r)
	if err != nil {
		return err
	}
	f, info, err := e.Open(r.Context(), who, p)
	if err != nil {
		return Error(err, "404 Not Found.", "download")
	}
	defer func() { _ = f.Close() }()
	if info.IsDir() {
		return Error(errDirectory, "", "download")
	}
	return send(w, r, f, info)
}

func send(w http.ResponseWriter, r *http.Request, f io.ReadSeeker, info fs.FileInfo) error {
	if strings.Contains(r.Header.Get("Range"), ",") { // several ranges would take far more memory than a request is charged for
		r.Header.Del("Range")
	}
	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": info.Name()}))
	http.ServeContent(w, r, "", info.ModTime(), f)
	return nil
}
