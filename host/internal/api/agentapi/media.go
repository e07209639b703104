package agentapi

import (
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// These headers have the media types of the messages in streams.
const (
	messageContentType = "Message-Content-Type"
	messageAccept      = "Message-Accept"
)

// maxRecord is the maximum length of a call in a stream, in bytes.
const maxRecord = 256 << 10

// A stream is charged recordMemory from the first time that a record exceeds freeRecord, because its reader keeps the buffer.
const freeRecord, recordMemory = 16 << 10, maxRecord * 5 / 4

// chargedBody is the body of a stream. It charges the request's ticket before the reader's buffer grows large.
type chargedBody struct {
	from    io.Reader
	ticket  *admit.Ticket
	charged bool
	read    int // of the current record, give or take what the reader has buffered
}

// Read implements io.Reader.
func (b *chargedBody) Read(p []byte) (int, error) {
	if b.read > freeRecord && !b.charged {
		if err := b.ticket.Hold(recordMemory); err != nil {
			return 0, err
		}
		b.charged = true
	}
	n, err := b.from.Read(p)
	b.read += n
	return n, err
}

// callStream is a request whose body is a stream of calls.
type callStream struct {
	body    *chargedBody
	records *recordio.Reader
	decode  func([]byte, *agent.Call) (done func(), err error)
}

// next returns the next call, or io.EOF. The caller must call done when it no longer needs the call.
func (s *callStream) next() (call *agent.Call, done func(), err error) {
	s.body.read = 0
	record, err := s.records.Next()
	if refusal, ok := errors.AsType[*admit.Refusal](err); ok {
		return nil, nil, refusal
	}
	if errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	if err != nil {
		return nil, nil, endpoint.BadRequest("Could not read a record of the request: %v", err)
	}
	call = &agent.Call{}
	done, err = s.decode(record, call)
	return call, done, err
}

// readCall reads a call. If the body is a stream, the call is its first record, and rest has the others. Errors use Mesos's wording.
// The caller must call done when it no longer needs the call.
func (e *Endpoints) readCall(w http.ResponseWriter, r *http.Request, who auth.Principal) (call *agent.Call, rest *callStream, done func(), err error) {
	if r.Header.Get("Content-Type") != endpoint.TypeRecordIO {
		call, done, err = e.readMessage(r, who)
		return call, nil, done, err
	}
	media, err := messageMedia(r)
	if err != nil {
		return nil, nil, nil, err
	}
	body := &chargedBody{from: r.Body, ticket: admit.From(r.Context())}
	body.ticket.Pause() // until the first record has arrived
	rest = &callStream{body, recordio.NewReader(body, maxRecord), func(record []byte, into *agent.Call) (func(), error) {
		return e.Calls.Decode(r.Context(), who, media, record, into)
	}}
	call, done, err = e.readFirst(http.NewResponseController(w), rest)
	return call, rest, done, err
}

// readFirst reads the call at the beginning of a stream. It has as much time as any other call.
func (e *Endpoints) readFirst(control *http.ResponseController, s *callStream) (call *agent.Call, done func(), err error) {
	_ = control.SetReadDeadline(time.Now().Add(endpoint.DefaultLimits().BodyTimeout))
	call, done, err = s.next()
	_ = control.SetReadDeadline(time.Time{})
	switch {
	case errors.Is(err, io.EOF):
		return nil, nil, endpoint.BadRequest("Received EOF while reading request body")
	case err == nil && call.Type != nil && e.find(call.GetType()).consume == nil:
		done()
		return nil, nil, endpoint.Errorf(http.StatusUnsupportedMediaType, "Streaming 'Content-Type' %s is not supported for %s call",
			endpoint.TypeRecordIO, call.GetType())
	}
	return call, done, err
}

// readMessage reads a call that is the whole body.
func (e *Endpoints) readMessage(r *http.Request, who auth.Principal) (call *agent.Call, done func(), err error) {
	const unsupported = http.StatusUnsupportedMediaType
	if r.Header.Get(messageContentType) != "" {
		return nil, nil, endpoint.Errorf(unsupported, "Expecting '%s' to be not set for non-streaming requests", messageContentType)
	}
	call = &agent.Call{}
	done, err = e.Calls.Read(r, who, call)
	var refused *endpoint.Error
	switch {
	case errors.As(err, &refused) && refused.Status == unsupported:
		return nil, nil, endpoint.Errorf(unsupported, "%s or %s", refused.Text, endpoint.TypeRecordIO)
	case err == nil && e.find(call.GetType()).consume != nil:
		done()
		return nil, nil, endpoint.Errorf(unsupported, "Expecting 'Content-Type' to be %s for %s call", endpoint.TypeRecordIO, call.GetType())
	}
	return call, done, err
}

// messageMedia returns the format of the messages in a stream.
func messageMedia(r *http.Request) (endpoint.Media, error) {
	switch r.Header.Get(messageContentType) {
	case endpoint.TypeJSON:
		return endpoint.JSON, nil
	case endpoint.TypeProtobuf:
		return endpoint.Protobuf, nil
	case "":
		return 0, endpoint.BadRequest("Expecting '%s' to be set for streaming requests", messageContentType)
	}
	return 0, endpoint.Errorf(http.StatusUnsupportedMediaType, "Expecting '%s' of %s or %s",
		messageContentType, endpoint.TypeJSON, endpoint.TypeProtobuf)
}

// acceptMedia returns the format for the response. If the client accepts only a stream, and the call's response isn't
// one, the error names the call.
func acceptMedia(r *http.Request, c call) (endpoint.Media, error) {
	const refused = http.StatusNotAcceptable
	switch stream := wantsStream(r); {
	case !stream && r.Header.Get(messageAccept) != "":
		return 0, endpoint.Errorf(refused, "Expecting '%s' to be not set for non-streaming responses", messageAccept)
	case !stream:
		return endpoint.AcceptMedia(r)
	case !c.streamsResponse:
		return 0, endpoint.Errorf(refused, "Streaming response is not supported for %s call", c.kind)
	case endpoint.Accepts(r.Header, messageAccept, endpoint.TypeJSON):
		return endpoint.JSON, nil
	case endpoint.Accepts(r.Header, messageAccept, endpoint.TypeProtobuf):
		return endpoint.Protobuf, nil
	}
	return 0, endpoint.Errorf(refused, "Expecting '%s' to allow %s or %s", messageAccept, endpoint.TypeJSON, endpoint.TypeProtobuf)
}

// wantsStream reports whether the client asks for the media type of streams. Some accept other types as well.
func wantsStream(r *http.Request) bool {
	_, err := endpoint.AcceptMedia(r)
	return (err != nil || r.Header.Get(messageAccept) != "") && endpoint.Accepts(r.Header, "Accept", endpoint.TypeRecordIO)
}
