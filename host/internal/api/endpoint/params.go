package endpoint

import (
	"errors"
	"net/http"
	"net/url"

	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// Limits on parameters, which stay in memory for as long as their request is open.
const (
	maxParams = server.MaxParams
	// shortForm is the maximum length of a form in bytes, and longForm that of one that can contain resources.
	shortForm = 8 << 10
	longForm  = 64 << 10
)

// Params returns the parameters of a request to an older endpoint: those in the query, and those of the form in the body
// of a POST. If a parameter is in both, Get returns the one in the form. Like http.Request.URL.Query, it ignores
// malformed parameters.
func Params(r *http.Request) (url.Values, error) { return params(r, shortForm) }

// Form is Params for a request that changes something. Its form can be longer, and what it decodes to is booked on the request's ticket.
func Form(r *http.Request) (url.Values, error) {
	const growth = 64 // a resource takes that many times its text
	form, err := params(r, longForm)
	if err != nil {
		return nil, err
	}
	size := 0
	for _, values := range form {
		for _, v := range values {
			size += len(v)
		}
	}
	return form, admit.From(r.Context()).Hold(int64(growth * size))
}

func params(r *http.Request, longest int64) (url.Values, error) {
	if r.Form == nil { // ParseForm also reads the body of a PUT or a PATCH
		r.Body = http.MaxBytesReader(nil, r.Body, longest)
	}
	if r.Method == http.MethodPost {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded") // as in Mesos, whatever the client says
	}
	err := r.ParseForm()
	if long := (*http.MaxBytesError)(nil); errors.As(err, &long) {
		return nil, tooLong(long)
	}
	count := 0
	for _, values := range r.Form {
		count += len(values)
	}
	if count > maxParams {
		r.Form, r.PostForm = nil, nil // the client can keep the request in memory by not reading the answer
		return nil, BadRequest("The request has %d parameters; the limit is %d", count, maxParams)
	}
	return r.Form, nil
}
