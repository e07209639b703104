package rest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

const (
	maxBody = 4 << 20
	// maxValues limits how many commas a body can have, and also how many objects and lists. The size limit isn't
	// enough, because three bytes of JSON can take hundreds of bytes once decoded.
	maxValues = 30_000
	// decodedFactor is the approximate ratio of a decoded body's memory to the body's length.
	decodedFactor = 4
)

// Cost returns the cost, in bytes, to pass to admit.Gate for a request. The body costs its length, or maxBody if the
// length is unknown. The URL costs several times its length, because the server keeps it in several forms.
func Cost(r *http.Request) int64 {
	body := r.ContentLength
	if body < 0 || body > maxBody {
		body = maxBody
	}
	return body + decodedFactor*int64(len(r.RequestURI))
}

// ReadBody reads a body, checks it against maxBody and maxValues, and charges the request's admit.Ticket for the memory to decode it.
// The request keeps its concurrency slots during the read, so a principal's uploads queue up instead of all using memory at once.
func ReadBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	stop := server.Interrupt(r.Context(), func() { _ = http.NewResponseController(w).SetReadDeadline(time.Now()) })
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if stop(); r.Context().Err() != nil {
		return nil, context.Cause(r.Context())
	}
	count := func(mark byte) int { return bytes.Count(body, []byte{mark}) }
	if err != nil || escapedSize(body) > maxBody || max(count(','), count('{')+count('[')) > maxValues {
		return nil, NewError(http.StatusRequestEntityTooLarge, fmt.Sprintf("a request can have %d MiB and %d values; <, >, & and unprintable characters count as six bytes or more", maxBody>>20, maxValues))
	}
	return body, admit.From(r.Context()).Hold(decodedFactor * int64(len(body)))
}

// escapedSize returns how long a JSON body can get when the server re-encodes it or quotes it in an error. Re-encoding
// escapes characters such as <, and quoting escapes unprintable ones.
func escapedSize(body []byte) int {
	size := len(body)
	for _, r := range string(body) {
		switch {
		case r == '<', r == '>', r == '&', r == utf8.RuneError:
			size += len(`\u0000`) - 1
		case r <= '~' || strconv.IsPrint(r):
		case r <= 0xffff:
			size += len(`\u0000`) - 1
		default:
			size += len(`\U00000000`) - 1
		}
	}
	return size
}

// OnOwnStack calls f in a new goroutine, waits for it, and propagates any panic. Use it to decode JSON, because deep
// nesting can grow a stack to megabytes, and the connection's goroutine would keep that stack after the request.
func OnOwnStack(f func()) {
	ended := make(chan any)
	go func() {
		defer func() {
			problem := recover()
			if problem != nil {
				problem = fmt.Sprintf("%v\n%s", problem, debug.Stack())
			}
			ended <- problem
		}()
		f()
	}()
	if problem := <-ended; problem != nil {
		panic(problem) // the HTTP server recovers from this, and closes the connection
	}
}
