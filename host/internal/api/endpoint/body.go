package endpoint

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/wire/wirecheck"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
)

// readBody reads the rest of a request body and appends it to start. most is the longest that the body can be. If it's longer than Guard
// allows, the error is a 413 that names the limit.
func (c *Calls) readBody(r *http.Request, start []byte, most int64) ([]byte, error) {
	if r.ContentLength < 0 { // most of these are short, too
		more, err := io.ReadAll(io.LimitReader(r.Body, longBody))
		if start = append(start, more...); err != nil || len(more) < longBody {
			return start, readError(err)
		}
	}
	c.makeRoom(most)
	// With room for the whole body from the start, unlike io.ReadAll, nothing is copied and left as garbage.
	const wrapping = 1 << 10 // older endpoints put the rest of a call around their bodies
	body := bytes.NewBuffer(append(make([]byte, 0, most+wrapping+bytes.MinRead), start...))
	_, err := body.ReadFrom(r.Body)
	return body.Bytes(), readError(err)
}

// makeRoom frees garbage before a huge body is read and after it is decoded, unless the heap is so large that this is slow. Such calls come
// faster than the collector works, and each leaves holes in the heap that are too small for the next.
func (c *Calls) makeRoom(length int64) {
	// quick must be high enough that one principal can't exceed it with its frameworks and its previous call.
	const huge, quick, maxRest = 6 << 20, 64 << 20, 100 * time.Millisecond
	if length < huge {
		return
	}
	work := []metrics.Sample{{Name: "/gc/scan/total:bytes"}}
	if metrics.Read(work); work[0].Value.Uint64() >= quick {
		return
	}
	// A client only has to announce a huge body to get here. Without a rest, collections would run back to back and delay all other calls.
	c.collecting <- struct{}{}
	began := time.Now()
	debug.FreeOSMemory()
	time.AfterFunc(min(2*time.Since(began), maxRest), func() { <-c.collecting })
}

func readError(err error) error {
	var long *http.MaxBytesError
	if errors.As(err, &long) {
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

// Limits on the memory that the calls of one principal may take: for short bodies while they arrive, for long ones until they are
// answered, and for decoded calls until they are answered.
const (
	maxShort   = 4 << 20
	maxLong    = 16 << 20
	maxDecoded = 64 << 20
	// maxMedium is the part of maxDecoded for calls that are neither small nor heavy. There can be thousands, and they can wait for a long time.
	maxMedium = 16 << 20
	// freeDecoding is how much memory a body and its decoded call may use before Calls.Budget is charged. Calls with few parts always fit.
	freeDecoding = 2*maxLong + 1<<20
	// longBody is the length at which a body is long.
	longBody = 256 << 10
	// firstBytes is how much of a body without a length is read before it counts as the longest possible.
	firstBytes = 8 << 10
	// smallCall is the decoded size up to which a call doesn't count toward maxMedium. Calls that wait for or kill a container are smaller.
	smallCall = 8 << 10
	// maxHeavy is how many heavy calls a principal may have in progress. A call is heavy if its decoded size is at least longBody. Each one
	// keeps a CPU busy while it's checked and authorized, which delays every step of other calls.
	maxHeavy = 2
	// hugeCall is the decoded size above which a heavy call counts as maxHeavy calls. So calls that overlap fit into freeDecoding together.
	hugeCall = freeDecoding / maxHeavy
)

// Calls reads the calls of clients and limits the memory that each principal's calls may take. It is safe for
// concurrent use.
type Calls struct {
	// OnHeavy is called before a heavy call is decoded; see maxHeavy. It may be nil. Set it before the first call.
	OnHeavy func()
	// Budget is charged while a body is decoded, if the body and the decoded call together exceed freeDecoding. It may be nil. Set it
	// before the first call.
	Budget *Budget

	short, long, decoded, medium, heavy *Allowance
	// starts paces calls again if their bodies arrive late. Mux paces requests, but a client can send many headers first, then all bodies.
	starts *Allowance
	// See turn for these.
	large  chan struct{}
	inLine *auth.Shares
	// collecting has a token during makeRoom's collection and the rest after it.
	collecting chan struct{}
}

// NewCalls returns Calls with the default limits.
func NewCalls() *Calls {
	return &Calls{
		short: NewAllowance(maxShort), long: NewAllowance(maxLong), decoded: NewAllowance(maxDecoded),
		medium: NewAllowance(maxMedium), heavy: NewAllowance(maxHeavy),
		large: make(chan struct{}, 1), inLine: auth.NewShares(1), starts: NewAllowance(1), collecting: make(chan struct{}, 1),
	}
}

// Read reads a request body into call, a `Call` message of one of the v1 APIs. Errors use Mesos's wording. The caller
// must call done when it no longer needs the message; done may be called more than once.
func (c *Calls) Read(r *http.Request, who auth.Principal, call proto.Message) (done func(), err error) {
	_, done, err = c.ReadSized(r, who, call)
	return done, err
}

// ReadSized is like Read, and also returns an estimate of the memory that the decoded call takes.
func (c *Calls) ReadSized(r *http.Request, who auth.Principal, call proto.Message) (size int64, done func(), err error) {
	media, err := BodyMedia(r)
	if err != nil {
		return 0, nil, err
	}
	body, release, err := c.receive(r, who)
	if err != nil {
		return 0, nil, err
	}
	length := int64(len(body))
	size, decoded, err := c.decodeSized(r.Context(), who, media, body, call)
	if err != nil || length < longBody {
		release()
		return size, decoded, err
	}
	c.makeRoom(length)
	return size, func() { decoded(); release() }, nil
}

// receive reads a body once there is room for it.
func (c *Calls) receive(r *http.Request, who auth.Principal) (body []byte, release func(), err error) {
	length, room := r.ContentLength, c.short
	if length < 0 {
		if body, err = io.ReadAll(io.LimitReader(r.Body, firstBytes)); err != nil || len(body) < firstBytes {
			return body, func() {}, readError(err)
		}
		length = maxLong
	}
	if length >= longBody {
		room = c.long
	}
	if release, err = room.Take(r.Context(), who, length); err != nil {
		return nil, nil, err
	}
	if body, err = c.readBody(r, body, length); err != nil {
		release()
	}
	return body, release, err
}

// Decode decodes a body into call. The results are those of Read.
func (c *Calls) Decode(ctx context.Context, who auth.Principal, media Media, body []byte, call proto.Message) (done func(), err error) {
	_, done, err = c.decodeSized(ctx, who, media, body, call)
	return done, err
}

func (c *Calls) decodeSized(ctx context.Context, who auth.Principal, media Media, body []byte, call proto.Message) (size int64, done func(), err error) {
	if err := c.pace(ctx, who); err != nil {
		return 0, nil, err
	}
	end := func() {}
	if media == Protobuf { // measuring JSON is so fast that it needs no turn
		if end, err = c.turn(ctx, who, body); err != nil {
			return 0, nil, err
		}
	}
	size, err = decodedSize(media, body, call)
	end()
	if err != nil {
		return 0, nil, err
	}
	if done, err = c.admit(ctx, who, size, size >= longBody); err != nil {
		return 0, nil, err
	}
	if end, err = c.turn(ctx, who, body); err != nil {
		done()
		return 0, nil, err
	}
	defer end()
	if excess := len(body) + int(size) - freeDecoding; excess > 0 {
		if !c.Budget.addRequest(who.Name, excess) {
			done()
			return 0, nil, Unavailable(maxWait, "The call is too large for the memory that principal '%s' has left; split it "+
				"(an operator can raise max_principal_memory)", who.Name)
		}
		defer c.Budget.addRequest(who.Name, -excess)
	}
	if err := decodeCall(media, body, call, maxFloats); err != nil {
		done()
		return 0, nil, err
	}
	return size, done, nil
}

// pace waits for the principal's turn, unless the request still has one.
func (c *Calls) pace(ctx context.Context, who auth.Principal) error {
	if hasTurn(ctx) {
		return nil
	}
	return c.starts.Pace(ctx, who)
}

// admit waits until a principal has room for another call with the given decoded size.
func (c *Calls) admit(ctx context.Context, who auth.Principal, size int64, heavy bool) (done func(), err error) {
	release, err := c.decoded.Take(ctx, who, size)
	switch {
	case err != nil:
		return nil, err
	case heavy:
		return c.admitHeavy(ctx, who, size, release)
	case size <= smallCall:
		return release, nil
	}
	leave, err := c.medium.Take(ctx, who, size)
	if err != nil {
		release()
		return nil, err
	}
	return func() { leave(); release() }, nil
}

// admitHeavy waits until a principal may have another heavy call with the given decoded size. release frees the call's memory. It's called by done, or
// before admitHeavy returns an error.
func (c *Calls) admitHeavy(ctx context.Context, who auth.Principal, size int64, release func()) (done func(), err error) {
	places := int64(1)
	if size > hugeCall {
		places = maxHeavy
	}
	leave, err := c.heavy.admit(ctx, who, places)
	if err != nil {
		release()
		return nil, err
	}
	if c.OnHeavy != nil {
		c.OnHeavy()
	}
	return func() { leave(); release() }, nil
}

func decodeCall(media Media, body []byte, call proto.Message, floats int) error {
	if err := decode(media, body, call, floats); err != nil || len(body) <= maxID {
		return err
	}
	return checkStrings(call.ProtoReflect(), false)
}

// turn waits until no other large body is being checked or decoded. Otherwise, a few of them keep all processors busy, and small
// calls wait for hundreds of milliseconds. Each principal has only one place in line. turn waits for up to maxWait. The error is
// an *Error, or ctx's.
func (c *Calls) turn(ctx context.Context, who auth.Principal, body []byte) (end func(), err error) {
	if len(body) < longBody {
		return func() {}, nil
	}
	short, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	if leave, err := c.inLine.Take(short, who, 1); err == nil {
		select {
		case c.large <- struct{}{}:
			return func() { <-c.large; leave() }, nil
		case <-short.Done():
			leave()
		}
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return nil, Unavailable(maxWait, "Too many calls of %d KiB or more are waiting; try again later, or split the call", longBody>>10)
}

// decode decodes a body into a message. Errors use Mesos's wording, with the name of the message's type. floats is maxFloats or noFloats.
func decode(media Media, body []byte, m proto.Message, floats int) error {
	name := m.ProtoReflect().Descriptor().Name()
	if media == Protobuf {
		// As in JSON, fields that this release doesn't know have no effect, so don't keep them. Unmarshal misses required
		// fields in some maps and oneofs, so check those again.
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
	// maxFloats is how many floats a call may have. A slow one, such as 9007199254740993, takes about 1 µs. An ACCEPT with that many resources
	// exceeds maxDecoded anyway.
	maxFloats = 100_000
	noFloats  = -1
)

// DecodeJSON is like mesosjson.Unmarshal, but limits map entries and numbers, which are slow to parse. Use it for input from clients.
func DecodeJSON(text []byte, m proto.Message) error { return decodeJSON(text, m, maxFloats) }

func decodeJSON(text []byte, m proto.Message, floats int) error {
	return mesosjson.Limits{Extremes: maxExtremes, Floats: floats, Entries: wirecheck.MaxEntries}.Unmarshal(text, m)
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
