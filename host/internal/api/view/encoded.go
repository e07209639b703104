package view

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// appendHead appends what comes before a string or message of that size.
func appendHead(b []byte, number protowire.Number, size int) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(number)<<3|uint64(protowire.BytesType)), uint64(size)) //nolint:gosec // positive
}

func appendField(b []byte, number protowire.Number, value []byte) []byte {
	return append(appendHead(b, number, len(value)), value...)
}

// appendID appends a message such as TaskID.
func appendID(b []byte, number protowire.Number, id string) []byte {
	return append(appendHead(appendHead(b, number, 1+protowire.SizeBytes(len(id))), 1, len(id)), id...)
}

// sizeOfID returns how many bytes appendID appends for a number below 16.
func sizeOfID(id string) int { return 1 + protowire.SizeBytes(1+protowire.SizeBytes(len(id))) }

// resourceField encodes a field with resources. It remembers the last few, because neighbors in a list mostly have the same.
type resourceField struct {
	number protowire.Number
	format wire.Format

	recent  [4]resource.Resources
	encoded [4][]byte
	oldest  int
}

func (f *resourceField) append(b []byte, r resource.Resources) []byte {
	for i := range f.recent {
		if f.recent[i].Equal(r) && r.PersistentVolumes().IsEmpty() { // equal volumes can have other creators and paths
			return append(b, f.encoded[i]...)
		}
	}
	start := len(b)
	for _, m := range wire.ToMesos(r, f.format) {
		b = appendMessage(appendHead(b, f.number, proto.Size(m)), m)
	}
	f.recent[f.oldest], f.encoded[f.oldest] = r, append(f.encoded[f.oldest][:0], b[start:]...)
	f.oldest = (f.oldest + 1) % len(f.recent)
	return b
}

func appendMessage(b []byte, m proto.Message) []byte {
	b, _ = proto.MarshalOptions{AllowPartial: true}.MarshalAppend(b, m) // only missing fields could fail it
	return b
}
