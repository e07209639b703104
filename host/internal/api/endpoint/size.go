package endpoint

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
)

// How much memory decoding takes for each part of a body, in bytes, with the garbage that growing lists leave behind.
const (
	messageSize = 256
	valueSize   = 96
	// ownValues is how many strings and numbers are part of a message's size.
	ownValues = 2
)

// decodedSize estimates how much memory decoding a body takes: a message or an empty string takes few bytes of a body,
// but hundreds in memory. It also refuses protobuf bodies that protofield.Check refuses. Errors use Mesos's wording.
func decodedSize(media Media, body []byte, m proto.Message) (int64, error) {
	if media == Protobuf {
		messages, err := protofield.Check(body, m.ProtoReflect().Descriptor())
		if err != nil {
			return 0, BadRequest("Failed to parse body into %s protobuf: %v", m.ProtoReflect().Descriptor().Name(), err)
		}
		return int64(len(body) + messages*messageSize), nil
	}
	// There are at most as many strings and numbers as commas, and one more. Text may contain commas and braces, too, so
	// these are upper bounds.
	messages, values := bytes.Count(body, []byte("{")), bytes.Count(body, []byte(","))
	return int64(len(body) + messages*messageSize + max(0, values-ownValues*messages)*valueSize), nil
}
