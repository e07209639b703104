package endpoint

import (
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
)

// Element is a List item that contains long lists itself, and is too large to encode at once.
type Element struct {
	// Head has the fields that come before the lists, and Tail has those after them. Both have the element's type.
	Head, Tail proto.Message
	Lists      []List
}

// measure measures the element as a field with that number.
func (e Element) measure(number protofield.Number, response *longResponse) (out measured, err error) {
	out.number = number
	partial := proto.MarshalOptions{AllowPartial: true}
	if out.head, err = partial.Marshal(e.Head); err != nil {
		return out, err
	}
	if out.tail, err = partial.Marshal(e.Tail); err != nil {
		return out, err
	}
	out.length = len(out.head) + len(out.tail)
	m := measurer{response: response}
	err = m.lists(&out, e.Head.ProtoReflect().Descriptor(), e.Lists)
	return out, err
}

func (e Element) writeJSON(doc *document.Writer) {
	doc.Begin("")
	doc.Members(e.Head)
	for _, l := range e.Lists {
		l.writeMember(doc)
	}
	doc.Members(e.Tail)
	doc.End()
}
