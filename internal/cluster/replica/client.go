package replica

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// Path is the masters' endpoint for documents. A GET lists them, a GET of Path/OWNER/NAME returns one, and a POST changes some.
const Path = "/documents"

// PoliciesHeader is a header in the response to a GET of Path. It has the revision of the policies that the leader uses.
const PoliciesHeader = "Mezzo-Policies"

// WriteRequest is the body of a POST to Path.
type WriteRequest struct {
	Changes []document.Change `json:"changes"`
	// ID is random. It lets the masters recognize a request that's resent after a failover, so that they don't report a conflict.
	ID string `json:"id,omitempty"`
	// Note says what the changes do, for the audit log: "remove user alice".
	Note string `json:"note,omitempty"`
}

// WriteResponse answers a WriteRequest.
type WriteResponse struct {
	Version uint64 `json:"version"`
}

// Summary describes a document in the list at Path.
type Summary struct {
	document.Key

	Version  uint64            `json:"version"`
	Audience document.Audience `json:"audience"`
	Revision string            `json:"revision"`
	Size     int               `json:"size"`
}

// Client reads and writes documents through the masters' API.
type Client struct{ Masters *leader.Client }

// List describes all documents.
func (c Client) List(ctx context.Context) (all []Summary, err error) {
	err = c.call(ctx, leader.Request{Method: http.MethodGet, Path: Path}, &all)
	return all, err
}

// LeaderPolicies returns the revision of the policies that the leader uses. Even a caller with only the recovery token may call it.
func (c Client) LeaderPolicies(ctx context.Context) (string, error) {
	resp, err := c.Masters.Do(ctx, leader.Request{Method: http.MethodGet, Path: Path})
	if err != nil {
		return "", err
	}
	_, err = leader.Read(resp)
	return resp.Header.Get(PoliciesHeader), err
}

// Get returns a document. Its version is 0 if it doesn't exist.
func (c Client) Get(ctx context.Context, key document.Key) (d document.Document, err error) {
	err = c.call(ctx, leader.Request{Method: http.MethodGet, Path: Path + "/" + key.String()}, &d)
	return d, err
}

// Await is like Get, but long-polls. The master waits up to several seconds for the document to differ from the given revision.
func (c Client) Await(ctx context.Context, key document.Key, revision string) (d document.Document, err error) {
	err = c.call(ctx, leader.Request{Method: http.MethodGet, Path: Path + "/" + key.String() + "?known=" + url.QueryEscape(revision)}, &d)
	return d, err
}

// Write applies the changes atomically. It returns document.ErrConflict if a document isn't at the version that its change expects.
func (c Client) Write(ctx context.Context, note string, changes ...document.Change) (version uint64, err error) {
	body, _ := json.Marshal(WriteRequest{Changes: changes, ID: rand.Text(), Note: note}) // can't fail
	var answer WriteResponse
	err = c.call(ctx, leader.Request{Method: http.MethodPost, Path: Path, Body: body, Header: http.Header{"Content-Type": {"application/json"}}}, &answer)
	if leader.IsStatus(err, http.StatusPreconditionFailed) {
		return 0, document.ErrConflict
	}
	return answer.Version, err
}

// Edit reads a JSON document, passes its value to the callback to modify, and writes the result back. It retries after a conflicting write.
func Edit[T any](ctx context.Context, c Client, key document.Key, audience document.Audience, note string, edit func(*T) error) error {
	for {
		var value T
		version, err := c.Read(ctx, key, &value)
		if err != nil {
			return err
		}
		if err := edit(&value); err != nil {
			return err
		}
		data, err := json.Marshal(value)
		if err != nil {
			return fmt.Errorf("encode document %s: %w", key, err)
		}
		_, err = c.Write(ctx, note, document.Change{Key: key, Replaces: version, Audience: audience, Data: data})
		if !errors.Is(err, document.ErrConflict) {
			return err
		}
	}
}

// Read decodes a document's JSON, and returns its version. If there is no such document, that is 0, and into stays as it is.
func (c Client) Read(ctx context.Context, key document.Key, into any) (version uint64, _ error) {
	d, err := c.Get(ctx, key)
	if err != nil || d.Version == 0 {
		return 0, err
	}
	if err := json.Unmarshal(d.Data, into); err != nil {
		return 0, fmt.Errorf("decode document %s: %w", key, err)
	}
	return d.Version, nil
}

func (c Client) call(ctx context.Context, req leader.Request, answer any) error {
	resp, err := c.Masters.Do(ctx, req)
	if err != nil {
		return err
	}
	body, err := leader.Read(resp)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, answer); err != nil {
		return fmt.Errorf("decode the answer from %s: %w", req.Path, err)
	}
	return nil
}
