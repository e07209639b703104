package endpoint

import (
	"errors"
	"io"
	"iter"
	"net/http"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
)

// Name is the name of a field.
type Name = protoreflect.Name

// Part is a field of a large response that holds a message. The elements of its lists are created while the response is
// written, so only a few of them are in memory at a time.
type Part struct {
	// Name is the name of the field.
	Name Name
	// Lists are the message's repeated fields, in the order of their numbers.
	Lists []List
	// Parts are the message's other fields, which hold messages themselves.
	Parts []Part
	// Doubles are its last fields.
	Doubles []Double
}

// Double is a field with a number.
type Double struct {
	Name  Name
	Value float64
}

// List is a repeated field.
type List struct {
	// Name is the name of the field.
	Name Name
	// Each yields the elements. It may be used twice, and must yield the same elements then.
	Each iter.Seq[proto.Message]
	// Encoded can replace Each. It yields messages like Type in protobuf, each valid until the next.
	Encoded iter.Seq[[]byte]
	Type    proto.Message
	// Elements can replace Each, too.
	Elements iter.Seq[Element]
	// OmitEmpty omits the field from JSON if the list is empty, as Mesos does in some responses.
	OmitEmpty bool
}

// encode calls do with each element in protobuf, until there is an error.
func (l List) encode(do func([]byte) error) (err error) {
	if l.Encoded != nil {
		for b := range l.Encoded {
			if err := do(b); err != nil {
				return err
			}
		}
		return nil
	}
	var b []byte
	for m := range l.Each {
		if b, err = AppendEncoded(b[:0], Protobuf, m); err != nil {
			return err
		}
		if err := do(b); err != nil {
			return err
		}
	}
	return nil
}

// Messages returns a sequence that converts each element of all to a message.
func Messages[T any, M proto.Message](all iter.Seq[T], message func(T) M) iter.Seq[proto.Message] {
	return func(yield func(proto.Message) bool) {
		for x := range all {
			if !yield(message(x)) {
				return
			}
		}
	}
}

// Large responds with a message that consists of the given one, which has only a type, and a part. failed returns an
// error if elements of the part are missing.
func Large(w http.ResponseWriter, r *http.Request, media Media, response proto.Message, part Part, failed func() error) error {
	return respond(w, r, media.String(), func(out io.Writer, long *longResponse) error {
		if media == JSON {
			return part.writeJSON(out, response, failed)
		}
		_, write, err := part.measure(media, response, failed, long)
		if err != nil {
			return err
		}
		return write(out)
	})
}

// The length of a protobuf message comes before its content. So a response is measured before it's written. Its lists are kept meanwhile if
// there is room, and are otherwise created twice.

// errChanged means that a list had other elements the second time. The client can just try again.
var errChanged = errors.New("the content changed while it was sent")

// measured is a Part or an Element with its length.
type measured struct {
	number protofield.Number
	length int    // of the content, in bytes
	head   []byte // the encoded fields before the lists
	lists  []measuredList
	parts  []measured
	tail   []byte // the encoded fields after the parts
}

// measuredList is a List with its length. kept has the encoded list, unless there was no room.
type measuredList struct {
	number protofield.Number
	length int
	kept   []*piece
	list   List

	response *longResponse
}

// measurer measures a response.
type measurer struct{ response *longResponse }

// part measures a field of the message holder.
func (m *measurer) part(holder protoreflect.MessageDescriptor, p Part) (measured, error) {
	field := holder.Fields().ByName(p.Name)
	out := measured{number: field.Number()}
	if err := m.lists(&out, field.Message(), p.Lists); err != nil {
		return out, err
	}
	for _, sub := range p.Parts {
		part, err := m.part(field.Message(), sub)
		if err != nil {
			return out, err
		}
		out.length += protofield.SizeBytes(part.number, part.length)
		out.parts = append(out.parts, part)
	}
	for _, d := range p.Doubles {
		out.tail = protofield.AppendDouble(out.tail, field.Message().Fields().ByName(d.Name).Number(), d.Value)
	}
	out.length += len(out.tail)
	return out, nil
}

// lists measures lists of the message holder, and adds them to out.
func (m *measurer) lists(out *measured, holder protoreflect.MessageDescriptor, all []List) error {
	for _, l := range all {
		list, err := m.list(holder.Fields().ByName(l.Name).Number(), l)
		if err != nil {
			return err
		}
		out.length += list.length
		out.lists = append(out.lists, list)
	}
	return nil
}

func (m *measurer) list(number protofield.Number, list List) (measuredList, error) {
	l, reported, keeping := measuredList{number: number, list: list, response: m.response}, 0, true
	err := l.encode(func(data []byte) error {
		keeping = keeping && l.keep(data)
		l.length += len(data)
		if piece := l.length - reported; piece >= pieceSize {
			reported = l.length
			return m.response.measured(piece)
		}
		return nil
	})
	return l, err
}

// keep puts data behind the l.length bytes that are kept. If there is no room, it drops them all and returns false.
func (l *measuredList) keep(data []byte) bool {
	for at := l.length % pieceSize; len(data) > 0; at = 0 {
		if at == 0 {
			p := l.response.borrow()
			if p == nil {
				for _, p := range l.kept {
					l.response.giveBack(p)
				}
				l.kept = nil
				return false
			}
			l.kept = append(l.kept, p)
		}
		data = data[copy(l.kept[len(l.kept)-1][at:], data):]
	}
	return true
}

// encode calls do with one piece of the encoded list after another, until there is an error.
func (l *measuredList) encode(do writerFunc) error {
	if l.list.Elements == nil {
		var head []byte
		return l.list.encode(func(element []byte) error {
			head = protofield.AppendHead(head[:0], l.number, len(element))
			if err := do(head); err != nil {
				return err
			}
			return do(element)
		})
	}
	b := &pieces{w: do}
	for e := range l.list.Elements {
		element, err := e.measure(l.number, l.response)
		if err != nil {
			return err
		}
		if err := element.write(b); err != nil {
			return err
		}
	}
	return b.flush()
}

type writerFunc func([]byte) error

// Write implements io.Writer.
func (f writerFunc) Write(p []byte) (int, error) { return len(p), f(p) }

func (p *measured) write(b *pieces) error {
	b.buf = protofield.AppendHead(b.buf, p.number, p.length)
	b.buf = append(b.buf, p.head...)
	for i := range p.lists {
		if err := p.lists[i].write(b); err != nil {
			return err
		}
	}
	for i := range p.parts {
		if err := p.parts[i].write(b); err != nil {
			return err
		}
	}
	return b.add(p.tail)
}

func (l *measuredList) write(b *pieces) error {
	if l.kept != nil || l.length == 0 {
		for i, p := range l.kept {
			if err := b.add(p[:min(pieceSize, l.length-i*pieceSize)]); err != nil {
				return err
			}
			l.response.giveBack(p)
			l.kept[i] = nil
		}
		l.kept = nil
		return nil
	}
	left := l.length
	err := l.encode(func(data []byte) error {
		if left -= len(data); left < 0 {
			return errChanged
		}
		b.buf = append(b.buf, data...)
		return b.add(nil)
	})
	if err == nil && left > 0 {
		return errChanged
	}
	return err
}

// pieceSize is how many bytes are collected before they are written.
const pieceSize = 64 << 10

// pieces collects what is written next.
type pieces struct {
	w   io.Writer
	buf []byte
}

// add adds data. If there is enough, add writes all of it.
func (b *pieces) add(data []byte) error {
	if len(b.buf)+len(data) < pieceSize {
		b.buf = append(b.buf, data...)
		return nil
	}
	if err := b.flush(); err != nil || len(data) == 0 {
		return err
	}
	_, err := b.w.Write(data)
	return err
}

func (b *pieces) flush() error {
	if len(b.buf) == 0 {
		return nil
	}
	_, err := b.w.Write(b.buf)
	b.buf = b.buf[:0]
	return err
}

func (p Part) writeJSON(w io.Writer, response proto.Message, failed func() error) error {
	doc := document.NewWriter(w)
	doc.Begin("")
	field := response.ProtoReflect().Descriptor().Fields().ByName("type")
	number := response.ProtoReflect().Get(field).Enum()
	doc.Str("type", string(field.Enum().Values().ByNumber(number).Name()))
	p.writeMember(doc)
	doc.End()
	if err := failed(); err != nil {
		return err
	}
	return doc.Close()
}

// WriteLists writes a JSON object with one field for each list.
func WriteLists(doc *document.Writer, all []List) { Part{Lists: all}.writeMember(doc) }

func (p Part) writeMember(doc *document.Writer) {
	doc.Begin(string(p.Name))
	for _, l := range p.Lists {
		l.writeMember(doc)
	}
	for _, sub := range p.Parts {
		sub.writeMember(doc)
	}
	for _, d := range p.Doubles {
		doc.Num(string(d.Name), d.Value)
	}
	doc.End()
}

func (l List) writeMember(doc *document.Writer) {
	begun := false
	begin := func() {
		if !begun {
			doc.BeginList(string(l.Name))
			begun = true
		}
	}
	if !l.OmitEmpty {
		begin()
	}
	switch {
	case l.Elements != nil:
		l.Elements(func(e Element) bool {
			begin()
			e.writeJSON(doc)
			return !doc.Failed()
		})
	case l.Encoded != nil:
		transcoder := mesosjson.NewTranscoder(l.Type)
		l.Encoded(func(m []byte) bool {
			begin()
			doc.Encoded("", transcoder, m)
			return !doc.Failed()
		})
	default:
		l.Each(func(m proto.Message) bool {
			begin()
			doc.Proto("", m)
			return !doc.Failed()
		})
	}
	if begun {
		doc.EndList()
	}
}
