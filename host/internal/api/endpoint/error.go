package endpoint

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// Error is an HTTP error response: a status and one line of text.
type Error struct {
	// Status is the HTTP status.
	Status int
	// Text is the body, without a final newline. It may be empty.
	Text string
	// Header is added to the response header.
	Header http.Header
}

// Error returns the status and the text.
func (e *Error) Error() string { return fmt.Sprintf("%d %s", e.Status, e.Text) }

// maxText limits the text of an error. It may quote the request, and it stays in memory until the client has read it.
const maxText = 8 << 10

// Errorf returns an Error with a formatted text, which is cut off if it's very long.
func Errorf(status int, format string, args ...any) *Error {
	return &Error{Status: status, Text: display.Excerpt(fmt.Sprintf(format, args...), maxText)}
}

// BadRequest returns a 400.
func BadRequest(format string, args ...any) *Error {
	return Errorf(http.StatusBadRequest, format, args...)
}

// NotFound returns libprocess's 404 for an unknown path.
func NotFound() *Error { return Errorf(http.StatusNotFound, "404 Not Found.") }

// Unavailable returns a 503 that asks the client to try again after the given time.
func Unavailable(after time.Duration, format string, args ...any) *Error {
	e := Errorf(http.StatusServiceUnavailable, format, args...)
	e.Header = retryAfter(after)
	return e
}

func retryAfter(after time.Duration) http.Header {
	return http.Header{"Retry-After": {strconv.Itoa(max(1, int(after.Seconds())))}}
}

// Fail writes err as the response. An *Error or an *admit.Refusal has its own status; any other error becomes a 500.
func Fail(w http.ResponseWriter, err error) {
	var e *Error
	if refusal, ok := errors.AsType[*admit.Refusal](err); ok {
		if e = Errorf(refusal.Status, "%s", refusal); refusal.RetryAfter > 0 {
			e.Header = retryAfter(refusal.RetryAfter)
		}
	} else if !errors.As(err, &e) {
		e = Errorf(http.StatusInternalServerError, "%s", err.Error())
	}
	for name, values := range e.Header {
		for _, v := range values {
			w.Header().Add(name, v)
		}
	}
	Text(w, e.Status, e.Text)
}

// Text responds with plain text. Like libprocess, it adds no newline.
func Text(w http.ResponseWriter, status int, text string) {
	h := w.Header()
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text))
}

// Empty responds with a status and no body, and thus no Content-Type. Mesos responds to accepted calls like this.
func Empty(w http.ResponseWriter, status int) {
	w.Header()["Content-Type"] = nil
	w.Header().Set("Content-Length", "0")
	w.WriteHeader(status)
}
