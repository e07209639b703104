package balancer

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
)

const (
	// maxFields limits a response's header, including the trailer fields that it announces. maxTrailer limits those that follow the body.
	maxFields, maxTrailer = 200, 32
	// ordinaryHeader is how many bytes of a response's header perRequest already covers.
	ordinaryHeader = 16 << 10
	// commaLength is how many more bytes a comma counts as while a header arrives. The transport makes a map of the names in the Trailer field.
	commaLength = 32
)

var (
	errManyFields = fmt.Errorf("the response's header has more than %d fields", maxFields)
	errNoRoom     = errors.New("too many requests are in progress to pass on a response with a large header")
)

// accountKey carries a *request from Serve to the transport.
type accountKey struct{}

// response counts the memory of a response's header. A line of five bytes takes hundreds in memory.
type response struct {
	request *request // nil without Serve
	// These say what has arrived so far.
	lines, bytes atomic.Int64
}

// send makes a request, and charges it for the response header.
func (b *balancer) send(r *http.Request) (*http.Response, error) {
	var conn upstream
	counted := &response{}
	counted.request, _ = r.Context().Value(accountKey{}).(*request)
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		conn, _ = got.Conn.(upstream)
		conn.awaited.Store(counted)
	}}
	answer, err := b.transport.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	if err != nil {
		return nil, err
	}
	conn.awaited.CompareAndSwap(counted, nil) // another request may already have the connection
	fields, size := measure(answer.Header, answer.Trailer)
	size += len(answer.Status)
	if err := counted.charge(fields, size); err != nil {
		return nil, errors.Join(err, answer.Body.Close())
	}
	if answer.StatusCode != http.StatusSwitchingProtocols {
		answer.Body = responseBody{answer.Body, answer}
		if counted.request != nil {
			counted.request.mustFlush = perField*fields+perByte*size > ordinaryHeader
		}
	}
	return answer, nil
}

func (r *response) charge(fields, size int) error {
	if fields > maxFields {
		return errManyFields
	}
	if extra := perField*fields + perByte*size - ordinaryHeader; extra > 0 && r.request != nil && !r.request.grow(extra) {
		return errNoRoom
	}
	return nil
}

// Read implements net.Conn. It charges for data only when the transport asks for more, because the header's last piece can include a part of
// the body.
func (c upstream) Read(b []byte) (int, error) {
	if r := c.awaited.Load(); r != nil {
		if err := r.charge(int(r.lines.Load()), int(r.bytes.Load())); err != nil {
			return 0, err
		}
	}
	n, err := c.TCPConn.Read(b)
	if r := c.awaited.Load(); r != nil { // the transport starts to read before it has a request
		r.lines.Add(int64(bytes.Count(b[:n], []byte("\n"))))
		r.bytes.Add(int64(n + commaLength*bytes.Count(b[:n], []byte(","))))
	}
	return n, err
}

// responseBody drops a trailer with too many fields. The server sends trailers after the request has stopped counting.
type responseBody struct {
	io.ReadCloser

	of *http.Response
}

// Read implements io.Reader.
func (b responseBody) Read(data []byte) (int, error) {
	n, err := b.ReadCloser.Read(data)
	if err != nil {
		if fields, _ := measure(b.of.Trailer); fields > maxTrailer {
			b.of.Trailer = nil
		}
	}
	return n, err
}
