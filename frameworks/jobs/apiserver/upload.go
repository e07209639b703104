package apiserver

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

const (
	// maxOffer limits the size of a job.UploadOffer, which announces an upload. It's big enough for the largest job.
	maxOffer = 256 << 10
	// copyMemory estimates the memory needed to decrypt and stream an upload.
	copyMemory = 128 << 10
)

// isUpload reports whether a request's body is an upload or a volume archive. Such bodies are streamed, never read into memory.
func isUpload(r *http.Request) bool {
	return r.Method == http.MethodPut && (strings.HasPrefix(r.URL.Path, api.UploadsPath) || r.URL.Path == api.ImportPath)
}

// steadyBody replaces the timeout for a whole body with a timeout for each read. Reads fail once the request is
// canceled, as when the sender loses their rights.
type steadyBody struct {
	io.ReadCloser

	ctx     context.Context //nolint:containedctx // Read needs the request's context
	control *http.ResponseController
}

// Read implements io.Reader.
func (b steadyBody) Read(p []byte) (int, error) {
	if b.ctx.Err() != nil {
		return 0, context.Cause(b.ctx)
	}
	_ = b.control.SetReadDeadline(time.Now().Add(api.UploadStall))
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		_ = b.control.SetReadDeadline(time.Time{})
	}
	return n, err
}

func uploadLimits(t *access.Team, r *http.Request) (any, error) { return t.UploadLimits(r.Context()) }

func offerUpload(t *access.Team, r *http.Request) (any, error) {
	var offer job.UploadOffer
	if err := strictDecoder(r.Body).Decode(&offer); err != nil {
		return nil, fmt.Errorf("%w: %w", job.ErrInvalid, err)
	}
	admit.From(r.Context()).Pause() // release the admission seat, so that replicating the upload can't block other writes
	return t.Upload(r.Context(), r.PathValue("digest"), offer, nil)
}

// receiveUpload reads a body that consists of a one-line JSON offer followed by the archive.
func receiveUpload(w http.ResponseWriter, r *http.Request) error {
	body := bufio.NewReaderSize(r.Body, maxOffer)
	line, err := body.ReadSlice('\n')
	var offer job.UploadOffer
	if err == nil {
		first := r.WithContext(r.Context())
		first.Body = io.NopCloser(bytes.NewReader(line))
		if _, err := rest.ReadBody(w, first); err != nil { // ReadBody limits the number of JSON values, and reserves memory to decode them
			return err
		}
		rest.OnOwnStack(func() { err = strictDecoder(bytes.NewReader(line)).Decode(&offer) })
	}
	if err != nil {
		return fmt.Errorf("%w: an upload begins with its offer, in one line of JSON: %w", job.ErrInvalid, err)
	}
	receipt, err := access.From(r.Context()).Upload(r.Context(), r.PathValue("digest"), offer, body)
	return rest.Reply(w, receipt, err)
}

func listImages(t *access.Team, r *http.Request) (any, error) {
	return t.ListImages(r.Context())
}

func setTag(t *access.Team, r *http.Request) (any, error) {
	var tag job.ImageTag
	if err := strictDecoder(r.Body).Decode(&tag); err != nil {
		return nil, fmt.Errorf("%w: %w", job.ErrInvalid, err)
	}
	return t.SetTag(r.Context(), tag)
}

// servePull serves images to agents over the registry protocol. Agents authenticate with a token for one image, not with a login.
func (s *Server) servePull(w http.ResponseWriter, r *http.Request) error {
	pull, err := s.Uploads.AuthenticatePull(r)
	if err != nil {
		return err
	}
	return s.serveCopy(w, r, pull.Team, func(w http.ResponseWriter, r *http.Request) error { return s.Uploads.ServePull(w, r, pull) })
}

// serveUpload serves agents and other schedulers. They authenticate with a token for one upload, not with a login.
func (s *Server) serveUpload(w http.ResponseWriter, r *http.Request) error {
	if err := s.Uploads.Authenticate(r); err != nil {
		return err
	}
	return s.serveCopy(w, r, r.PathValue("team"), s.Uploads.Serve)
}

// serveCopy runs a download of an upload or image under admission control. The request must already be authenticated.
func (s *Server) serveCopy(w http.ResponseWriter, r *http.Request, team string, next handler) error {
	ticket, err := s.Gate.Admit(r.Context(), admit.Streams, "(uploads) "+team, copyMemory)
	if err != nil {
		return err
	}
	ticket.Pause()
	return pieceRunner{Stall: writeTime}.Run(w, r, ticket, next)
}
