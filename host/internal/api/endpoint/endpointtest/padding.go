// Package endpointtest pads calls and decodes them as the API does, for tests of the state machines. It imports host/internal/auth and
// host/internal/api/endpoint. Only tests may import it.
package endpointtest

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
)

// Padding says how to make a request longer without changing what it means.
type Padding struct {
	Media endpoint.Media
	// Bytes is how many bytes of unknown fields to add. JSON also gets that many bytes of white space, and of line breaks in base64.
	Bytes int
}

// Deliver sends a call with padding, and decodes the request into another message, as the API does. It returns the length of the request's
// body, and the API's error.
func (p Padding) Deliver(calls *endpoint.Calls, call, into proto.Message) (length int, err error) {
	media, encode := endpoint.TypeJSON, p.json
	if p.Media == endpoint.Protobuf {
		media, encode = endpoint.TypeProtobuf, p.protobuf
	}
	body, err := encode(call)
	if err != nil {
		return 0, err
	}
	request := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(body)) //nolint:noctx // nothing waits
	request.Header.Set("Content-Type", media)
	done, err := calls.Read(request, auth.Principal{}, into)
	if err == nil {
		done()
	}
	return len(body), err
}

func (p Padding) protobuf(call proto.Message) ([]byte, error) {
	const unknownField = 9999
	call = proto.Clone(call)
	unknown := protofield.AppendBytes(nil, unknownField, make([]byte, p.Bytes))
	for _, m := range Messages(call.ProtoReflect()) {
		m.SetUnknown(unknown)
	}
	return endpoint.Encode(endpoint.Protobuf, call)
}

// json also escapes runs of the letter x, so that the decoder can't tell the length of a text in advance.
func (p Padding) json(call proto.Message) ([]byte, error) {
	body, err := endpoint.Encode(endpoint.JSON, call)
	if err != nil {
		return nil, err
	}
	breaks := strings.Repeat(`\n`, p.Bytes/2)
	rest := strings.NewReplacer(`"data":"`, `"data":"`+breaks, `"uuid":"`, `"uuid":"`+breaks, "xxxx", `\u0078\u0078\u0078\u0078`).Replace(string(body[1:]))
	return []byte(`{"unknown":"` + strings.Repeat("x", p.Bytes) + `",` + rest + strings.Repeat(" ", p.Bytes)), nil
}

// Messages returns a message and those inside it. It skips maps, and in lists, it only looks at the last element.
func Messages(m protoreflect.Message) []protoreflect.Message {
	all := []protoreflect.Message{m}
	for i := range m.Descriptor().Fields().Len() {
		switch f := m.Descriptor().Fields().Get(i); {
		case !m.Has(f) || f.Message() == nil || f.IsMap():
		case f.IsList():
			list := m.Get(f).List()
			all = append(all, Messages(list.Get(list.Len()-1).Message())...)
		default:
			all = append(all, Messages(m.Get(f).Message())...)
		}
	}
	return all
}
