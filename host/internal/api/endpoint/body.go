package endpoint

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
)

const maxBody = server.MaxBody

// ReadBody reads a raw request body. For API calls, use Calls.Read.
func ReadBody(r *http.Request) ([]byte, error) { return readBody(r) }

// readBody reads a request body. If it's longer than Guard allows, the error is a 413 that names the limit.
func readBody(r *http.Request) ([]byte, error) {
	if r.ContentLength < 0 {
		body, err := io.ReadAll(r.Body)
		return body, readError(err)
	}
	// Unlike io.ReadAll, allocate room for the whole body at the start, so that nothing is copied and left as garbage.
	body := make([]byte, 0, r.ContentLength+spareRoom)
	for {
		body = slices.Grow(body, 1)
		n, err := r.Body.Read(body[len(body):cap(body)])
		if body = body[:len(body)+n]; errors.Is(err, io.EOF) {
			return body, nil
		} else if err != nil {
			return body, readError(err)
		}
	}
}

// spareRoom is extra capacity in a body's buffer, so that the buffer doesn't have to grow for the final read that returns EOF.
const spareRoom = 128

func readError(err error) error {
	if long, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return tooLong(long)
	}
	if err != nil {
		return BadRequest("Could not read the request body: %v", err)
	}
	return nil
}

func tooLong(err *http.MaxBytesError) error {
	return Errorf(http.StatusRequestEntityTooLarge, "The request body is longer than %d bytes", err.Limit)
}

// maxDecoded limits the memory that one decoded call takes, in bytes.
const maxDecoded = 64 << 20

// Calls reads clients' API calls. It checks their size and shape, and charges their memory to the request's admission ticket.
type Calls struct{}

// NewCalls returns a reader of calls.
func NewCalls() *Calls { return &Calls{} }

// Read decodes a request body into a `Call` message of one of the v1 APIs. Errors use Mesos's wording. The done
// function releases the call's memory charge, and is idempotent. Long requests such as streams should call it early.
func (c *Calls) Read(r *http.Request, who auth.Principal, call proto.Message) (done func(), err error) {
	_, done, err = c.ReadSized(r, who, call)
	return done, err
}

// ReadSized is like Read, and also returns an estimate of the memory that the decoded call takes.
func (c *Calls) ReadSized(r *http.Request, _ auth.Principal, call proto.Message) (size int64, done func(), err error) {
	media, err := BodyMedia(r)
	if err != nil {
		return 0, nil, err
	}
	body, err := readBody(r)
	if err != nil {
		return 0, nil, err
	}
	if t := admit.From(r.Context()); r.ContentLength < 0 && len(body) < 32*shortBody { // release the capacity reserved for a maximum-size body
		class, _ := t.Seated()
		if err := t.Resume(class); err != nil {
			return 0, nil, err
		}
	}
	return decodeHeld(r.Context(), media, body, call, bodyCost(r))
}

// ReadJSON reads a body of at most limit bytes into a struct, and charges its memory as Calls.Read does.
func ReadJSON(r *http.Request, limit int64, into any) (done func(), err error) {
	if r.ContentLength > limit {
		return nil, tooLong(&http.MaxBytesError{Limit: limit})
	}
	r.Body = http.MaxBytesReader(nil, r.Body, limit)
	body, err := readBody(r)
	if err != nil {
		return nil, err
	}
	size, _ := decodedSize(JSON, body, nil) // can't fail for JSON
	if done, err = holdDecoded(r.Context(), size+int64(bytes.Count(body, []byte("["))*valueSize), bodyCost(r)); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(body, into); err != nil {
		done()
		return nil, BadRequest("Failed to parse body into JSON: %v", err)
	}
	return done, nil
}

// Decode decodes body into call. Its results are the same as Read's.
func (c *Calls) Decode(ctx context.Context, _ auth.Principal, media Media, body []byte, call proto.Message) (done func(), err error) {
	_, done, err = decodeHeld(ctx, media, body, call, 0)
	return done, err
}

// decodeHeld decodes body into call. It replaces the request's earlier memory charge (booked) with the size of the decoded call.
func decodeHeld(ctx context.Context, media Media, body []byte, call proto.Message, booked int64) (size int64, done func(), err error) {
	if size, err = decodedSize(media, body, call); err != nil {
		return 0, nil, err
	}
	if done, err = holdDecoded(ctx, size, booked); err != nil {
		return 0, nil, err
	}
	if err := decodeCall(media, body, call, maxFloats); err != nil {
		done()
		return 0, nil, err
	}
	return size, done, nil
}

// holdDecoded replaces the request's earlier memory charge (booked) with a charge of size bytes. Call done to release it.
func holdDecoded(ctx context.Context, size, booked int64) (done func(), err error) {
	if size > maxDecoded {
		return nil, Errorf(http.StatusRequestEntityTooLarge, "The request needs more than %d bytes of memory, the limit for each call", maxDecoded)
	}
	ticket := admit.From(ctx)
	if err := ticket.Hold(size - booked); err != nil {
		return nil, err
	}
	var released atomic.Bool
	return func() {
		if !released.Swap(true) {
			_ = ticket.Hold(-size) // releasing memory can't fail
		}
	}, nil
}

func decodeCall(media Media, body []byte, call proto.Message, floats int) error {
	if err := decode(media, body, call, floats); err != nil || len(body) <= maxID {
		return err
	}
	return checkStrings(call.ProtoReflect(), false)
}

// decode decodes a body into m. Errors use Mesos's wording. For the limit on floats in a JSON body, pass maxFloats or noFloats.
func decode(media Media, body []byte, m proto.Message, floats int) error {
	name := m.ProtoReflect().Descriptor().Name()
	if media == Protobuf {
		// Discard unknown fields, as for JSON, because they have no effect. Unmarshal doesn't notice missing required
		// fields in some maps and oneofs, so check again with CheckInitialized.
		if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(body, m); err != nil || proto.CheckInitialized(m) != nil {
			return BadRequest("Failed to parse body into %s protobuf", name)
		}
		return nil
	}
	err := decodeJSON(body, m, floats)
	var syntax *mesosjson.SyntaxError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &syntax):
		return BadRequest("Failed to parse body into JSON: %v", err)
	}
	return BadRequest("Failed to convert JSON into %s protobuf: %v", name, err)
}

const (
	// maxExtremes is how many numbers such as 5e-324 a call may have. Each takes about 50 µs to parse.
	maxExtremes = 8
	// maxFloats is how many floats a call may have. It's limited because a float such as 9007199254740993 takes about 1
	// µs to parse. An ACCEPT call never hits this limit, because that many resources would exceed maxDecoded first.
	maxFloats = 100_000
	noFloats  = -1
)

// DecodeJSON is like mesosjson.Unmarshal, but for input from clients. It limits map entries and numbers, which are slow to parse.
func DecodeJSON(text []byte, m proto.Message) error { return decodeJSON(text, m, maxFloats) }

func decodeJSON(text []byte, m proto.Message, floats int) error {
	return mesosjson.Limits{Extremes: maxExtremes, Floats: floats, Entries: protofield.MaxEntries}.Unmarshal(text, m)
}

// Encode returns a message in the given format.
func Encode(media Media, m proto.Message) ([]byte, error) {
	return AppendEncoded(nil, media, m)
}

// AppendEncoded appends a message in the given format to dst.
func AppendEncoded(dst []byte, media Media, m proto.Message) ([]byte, error) {
	var err error
	if media == Protobuf {
		dst, err = proto.MarshalOptions{}.MarshalAppend(dst, m)
	} else {
		dst, err = mesosjson.Append(dst, m)
	}
	if err != nil {
		return dst, fmt.Errorf("encode %s: %w", m.ProtoReflect().Descriptor().FullName(), err)
	}
	return dst, nil
}
