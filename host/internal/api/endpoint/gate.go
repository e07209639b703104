package endpoint

import (
	"bytes"
	"context"
	"io"
	"net/http"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// shortBody is the size up to which a body is always quick to decode, whatever it contains.
const shortBody = 8 << 10

// In returns a Route.Class that puts all requests in one class.
func In(c admit.Class) func(*http.Request) admit.Class {
	return func(*http.Request) admit.Class { return c }
}

// ByType is the Route.Class for calls whose admission class depends on their type. The handler must call Enter after
// decoding the call. A short call may be an acknowledgement, which shouldn't wait behind the principal's other calls in
// admit.Changes. So short calls start in admit.Agents.
func ByType(r *http.Request) admit.Class {
	if r.ContentLength <= shortBody && r.ContentLength >= 0 || isRecords(r) {
		return admit.Agents
	}
	return admit.Changes
}

// Enter waits until the gate admits the request to class c, unless it already has. It fails only if the request's context ends.
func Enter(ctx context.Context, c admit.Class) error {
	t := admit.From(ctx)
	if now, seated := t.Seated(); seated && now == c {
		return nil
	}
	return t.Resume(c)
}

// class returns the class of a request whose caller has signed in.
func (route *Route) class(r *http.Request) admit.Class {
	switch {
	case route.Class != nil:
		return route.Class(r)
	case len(route.Methods) == 0, r.Method == http.MethodGet, r.Method == http.MethodHead:
		return admit.Reads
	}
	return admit.Changes
}

func isRecords(r *http.Request) bool { return r.Header.Get("Content-Type") == TypeRecordIO }

// bodyCost returns how many bytes the gate charges for a request's body. A RecordIO stream costs 0 here, because its
// records are charged as they're read.
func bodyCost(r *http.Request) int64 {
	switch {
	case r.ContentLength == 0, isRecords(r):
		return 0
	case r.ContentLength < 0:
		return maxBody
	}
	return r.ContentLength
}

// findLength sets r.ContentLength if it's unknown and the body is short enough to read at once. Some clients never send a length.
func findLength(r *http.Request) error {
	if r.ContentLength >= 0 || isRecords(r) {
		return nil
	}
	start, err := io.ReadAll(io.LimitReader(r.Body, shortBody))
	rest := io.MultiReader(bytes.NewReader(start), r.Body)
	if len(start) < shortBody {
		r.ContentLength, rest = int64(len(start)), bytes.NewReader(start)
	}
	r.Body = replacedBody{rest, r.Body}
	return readError(err)
}

type replacedBody struct {
	io.Reader
	io.Closer
}
