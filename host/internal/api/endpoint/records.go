package endpoint

import (
	"bytes"
	"errors"
	"io"
	"net/http"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
)

// maxRecordsBody is the maximum length of a body with several calls, in bytes.
const maxRecordsBody = 256 << 10

// ReadSeveral is like Read, for a body of the type TypeRecordIO with at least one call, and at most the given number. It calls next
// for a message to decode each of them into. JSON calls can't contain floats. Otherwise, every call in the body could have its own share of floats
// that are slow to parse.
func (c *Calls) ReadSeveral(r *http.Request, _ auth.Principal, most int, next func() proto.Message) (done func(), err error) {
	media, err := mediaOf(r.Header, "Message-Content-Type")
	if err != nil {
		return nil, err
	}
	booked := int64(maxRecordsBody)
	if r.ContentLength >= 0 {
		booked = min(r.ContentLength, booked)
	}
	if err := admit.From(r.Context()).Hold(booked); err != nil {
		return nil, err
	}
	records, err := readRecords(http.MaxBytesReader(nil, r.Body, maxRecordsBody), most)
	if err != nil {
		return nil, err
	}
	calls, total := make([]proto.Message, len(records)), int64(0)
	for n, record := range records {
		calls[n] = next()
		size, err := decodedSize(media, record, calls[n])
		if err != nil {
			return nil, err
		}
		total += size
	}
	if done, err = holdDecoded(r.Context(), total, booked); err != nil {
		return nil, err
	}
	for n, record := range records {
		if err := decodeCall(media, record, calls[n], noFloats); err != nil {
			done()
			return nil, err
		}
	}
	return done, nil
}

func readRecords(body io.Reader, most int) (records [][]byte, _ error) {
	for reader := recordio.NewReader(body, maxRecordsBody); ; {
		record, err := reader.Next()
		switch long, isLong := errors.AsType[*http.MaxBytesError](err); {
		case isLong:
			return nil, tooLong(long)
		case errors.Is(err, io.EOF) && len(records) > 0:
			return records, nil
		case err != nil:
			return nil, BadRequest("Failed to parse body into records: %v", err)
		case len(records) == most:
			return nil, Errorf(http.StatusRequestEntityTooLarge, "The request has more than %d calls", most)
		}
		records = append(records, bytes.Clone(record))
	}
}
