// Package documentconv converts between package document and the messages of mezzo.document.v1, and splits large
// updates into several messages. Both ends of a plugin's connection use it.
package documentconv

import (
	"errors"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	documentv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/document/v1"
)

var audiences = map[document.Audience]documentv1.Audience{
	document.Cluster: documentv1.Audience_AUDIENCE_CLUSTER,
	document.Masters: documentv1.Audience_AUDIENCE_MASTERS,
	document.Private: documentv1.Audience_AUDIENCE_PRIVATE,
}

func audienceToProto(a document.Audience) documentv1.Audience { return audiences[a] }

func audienceFromProto(p documentv1.Audience) document.Audience {
	for audience, encoded := range audiences {
		if encoded == p {
			return audience
		}
	}
	return ""
}

// WriteToProto encodes the changes of a write.
func WriteToProto(changes []document.Change) *documentv1.WritesResponse {
	return &documentv1.WritesResponse{Changes: convert.List(changes, changeToProto)}
}

// WriteFromProto decodes the changes of a write. It doesn't validate them.
func WriteFromProto(p *documentv1.WritesResponse) []document.Change {
	return convert.List(p.GetChanges(), changeFromProto)
}

// ResultToProto encodes the result of a call to document.Writer.Write.
func ResultToProto(version uint64, err error) *documentv1.WritesRequest {
	outcome := documentv1.Outcome_OUTCOME_FAILED
	switch {
	case err == nil:
		return &documentv1.WritesRequest{Outcome: documentv1.Outcome_OUTCOME_WRITTEN, Version: version}
	case errors.Is(err, document.ErrConflict):
		outcome = documentv1.Outcome_OUTCOME_CONFLICT
	case errors.Is(err, document.ErrNotAllowed):
		outcome = documentv1.Outcome_OUTCOME_NOT_ALLOWED
	}
	return &documentv1.WritesRequest{Outcome: outcome, Message: strings.ToValidUTF8(err.Error(), "?")}
}

// ResultFromProto is the reverse of ResultToProto.
func ResultFromProto(p *documentv1.WritesRequest) (version uint64, err error) {
	switch p.GetOutcome() {
	case documentv1.Outcome_OUTCOME_WRITTEN:
		return p.GetVersion(), nil
	case documentv1.Outcome_OUTCOME_CONFLICT:
		return 0, writeError{message: p.GetMessage(), cause: document.ErrConflict}
	case documentv1.Outcome_OUTCOME_NOT_ALLOWED:
		return 0, writeError{message: p.GetMessage(), cause: document.ErrNotAllowed}
	default:
		return 0, errors.New(p.GetMessage())
	}
}

// writeError wraps a cause without repeating its text, because the host's message already includes that text.
type writeError struct {
	message string
	cause   error
}

func (e writeError) Error() string { return e.message }
func (e writeError) Unwrap() error { return e.cause }
