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

func audienceFromProto(p documentv1.Audience) document.Audience {
	for audience, encoded := range audiences {
		if encoded == p {
			return audience
		}
	}
	return ""
}

func keyToProto(k document.Key) *documentv1.Key { return &documentv1.Key{Owner: k.Owner, Name: k.Name} }

func keyFromProto(p *documentv1.Key) document.Key {
	return document.Key{Owner: p.GetOwner(), Name: p.GetName()}
}

func documentToProto(d document.Document) *documentv1.Document {
	return &documentv1.Document{Key: keyToProto(d.Key), Version: d.Version, Audience: audiences[d.Audience], Data: d.Data}
}

func documentFromProto(p *documentv1.Document) document.Document {
	return document.Document{
		Key: keyFromProto(p.GetKey()), Version: p.GetVersion(), Audience: audienceFromProto(p.GetAudience()), Data: p.GetData(),
	}
}

// WriteToProto encodes the changes of a write.
func WriteToProto(changes []document.Change) *documentv1.WritesResponse {
	return &documentv1.WritesResponse{Changes: convert.List(changes, func(c document.Change) *documentv1.Change {
		return &documentv1.Change{Key: keyToProto(c.Key), Replaces: c.Replaces, Audience: audiences[c.Audience], Data: c.Data, Delete: c.Delete}
	})}
}

// WriteFromProto decodes the changes of a write. It doesn't validate them.
func WriteFromProto(p *documentv1.WritesResponse) []document.Change {
	return convert.List(p.GetChanges(), func(c *documentv1.Change) document.Change {
		return document.Change{
			Key: keyFromProto(c.GetKey()), Replaces: c.GetReplaces(), Audience: audienceFromProto(c.GetAudience()),
			Data: c.GetData(), Delete: c.GetDelete(),
		}
	})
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
