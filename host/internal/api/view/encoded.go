package view

import (
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// appendID appends a message such as TaskID.
func appendID(b []byte, number protofield.Number, id string) []byte {
	return protofield.AppendBytes(protofield.AppendHead(b, number, protofield.SizeBytes(1, len(id))), 1, id)
}

// sizeOfID returns how many bytes appendID appends for a number below 16.
func sizeOfID(id string) int { return protofield.SizeBytes(1, protofield.SizeBytes(1, len(id))) }

// resourceField encodes a field with resources. It remembers the last few, because neighbors in a list mostly have the same.
type resourceField struct {
	number protofield.Number
	format wire.Format

	recent  [4]resource.Resources
	encoded [4][]byte
	oldest  int
}

func (f *resourceField) append(b []byte, r resource.Resources) []byte {
	for i := range f.recent {
		if f.recent[i].Equal(r) {
			return append(b, f.encoded[i]...)
		}
	}
	start := len(b)
	for _, m := range wire.ToMesos(r, f.format) {
		b = appendMessage(protofield.AppendHead(b, f.number, proto.Size(m)), m)
	}
	if !r.PersistentVolumes().IsEmpty() { // equal volumes can have other creators and paths
		return b
	}
	f.recent[f.oldest], f.encoded[f.oldest] = r, append(f.encoded[f.oldest][:0], b[start:]...)
	f.oldest = (f.oldest + 1) % len(f.recent)
	return b
}

func appendMessage(b []byte, m proto.Message) []byte {
	b, _ = proto.MarshalOptions{AllowPartial: true}.MarshalAppend(b, m) // only missing fields could fail it
	return b
}
