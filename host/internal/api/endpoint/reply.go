package endpoint

import (
	"encoding/json"
	"io"
	"net/http"
	"regexp"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
)

// callback matches the function names that `?jsonp=` accepts. Anything else could inject a script.
var callback = regexp.MustCompile(`^[\w$.\[\]]+$`)

// Document responds with a JSON document that write writes. If the query has a `jsonp` parameter, the document becomes
// the argument of a call to that function.
func Document(w http.ResponseWriter, r *http.Request, write func(*document.Writer)) error {
	return DocumentOrError(w, r, func(d *document.Writer) error {
		write(d)
		return nil
	})
}

// DocumentOrError is like Document, but write may fail. Respond says what happens then.
func DocumentOrError(w http.ResponseWriter, r *http.Request, write func(*document.Writer) error) error {
	jsonp := r.URL.Query().Get("jsonp")
	if len(jsonp) > 128 || jsonp != "" && !callback.MatchString(jsonp) {
		return BadRequest("Invalid 'jsonp': expecting the name of a function")
	}
	// Pages on any site can load a script, and the browser adds the credentials that it remembers. Without TLS, it
	// doesn't say which site asks.
	if jsonp != "" && (r.Header.Get("Sec-Fetch-Site") == "cross-site" || r.Header.Get("Cookie") != "") {
		return Errorf(http.StatusForbidden, "Pages on other sites may not read this")
	}
	media, tail := TypeJSON, ""
	if jsonp != "" {
		media, tail = "text/javascript", ")"
	}
	w.Header().Set("X-Content-Type-Options", "nosniff")
	return Respond(w, r, media, func(out io.Writer) error {
		d := document.NewWriter(out)
		if jsonp != "" {
			d.Before(jsonp + "(")
		}
		if err := write(d); err != nil {
			return err
		}
		return d.CloseWith(tail)
	})
}

// Message responds with a 200 and a message.
func Message(w http.ResponseWriter, r *http.Request, media Media, m proto.Message) error {
	data, err := Encode(media, m)
	if err != nil {
		return err
	}
	return Respond(w, r, media.String(), func(out io.Writer) error {
		_, err := out.Write(data)
		return err
	})
}

// RespondJSON responds with v as JSON, and tells caches not to store it.
func RespondJSON(w http.ResponseWriter, r *http.Request, v any) error {
	w.Header().Set("Cache-Control", "no-store")
	return Respond(w, r, TypeJSON, func(out io.Writer) error { return json.NewEncoder(out).Encode(v) })
}

// Respond responds with a 200 and the body that write writes. An error that occurs before anything has been sent is
// returned, and can still become the response. Later, Respond panics with http.ErrAbortHandler: this breaks the
// connection, so that no client mistakes part of a response for all of it.
func Respond(w http.ResponseWriter, r *http.Request, media string, write func(io.Writer) error) error {
	return respond(w, r, media, func(out io.Writer, _ *longResponse) error { return write(out) })
}

func respond(w http.ResponseWriter, r *http.Request, media string, write func(io.Writer, *longResponse) error) error {
	w.Header().Set("Content-Type", media)
	sent := newLongResponse(w)
	defer sent.done()
	out, finish := body(sent, r)
	err := write(bookedWriter{out, sent}, sent)
	if err == nil {
		err = finish()
	}
	if err != nil && sent.begun {
		panic(http.ErrAbortHandler)
	}
	return AccessError(err)
}

// bookedWriter books the pieces of a response before they're compressed.
type bookedWriter struct {
	io.Writer
	response *longResponse
}

// Write implements io.Writer.
func (b bookedWriter) Write(p []byte) (int, error) {
	if err := b.response.created(len(p)); err != nil {
		return 0, err
	}
	return b.Writer.Write(p)
}
