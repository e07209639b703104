package endpoint

import (
	"mime"
	"net/http"
	"strings"
)

// Media is the format of a message body.
type Media int

// The formats of the v1 APIs.
const (
	// JSON is Mesos's JSON dialect.
	JSON Media = iota
	// Protobuf is the binary encoding.
	Protobuf
)

// The media types, without parameters.
const (
	TypeJSON     = "application/json"
	TypeProtobuf = "application/x-protobuf"
)

// String returns the media type.
func (m Media) String() string {
	if m == Protobuf {
		return TypeProtobuf
	}
	return TypeJSON
}

// BodyMedia returns the format of a request body, as given by its Content-Type. The only charset allowed is utf-8.
func BodyMedia(r *http.Request) (Media, error) { return mediaOf(r.Header, "Content-Type") }

func mediaOf(h http.Header, name string) (Media, error) {
	value := h.Get(name)
	if value == "" {
		return 0, BadRequest("Expecting '%s' to be present", name)
	}
	media, params, err := mime.ParseMediaType(value)
	if cs, ok := params["charset"]; err == nil && (!ok || strings.EqualFold(cs, "utf-8")) {
		switch media {
		case TypeJSON:
			return JSON, nil
		case TypeProtobuf:
			return Protobuf, nil
		}
	}
	return 0, Errorf(http.StatusUnsupportedMediaType, "Expecting '%s' of %s or %s", name, TypeJSON, TypeProtobuf)
}

// AcceptMedia returns the format for the response. It is JSON if the client accepts both formats or has no preference.
func AcceptMedia(r *http.Request) (Media, error) {
	if Accepts(r.Header, "Accept", TypeJSON) {
		return JSON, nil
	}
	if Accepts(r.Header, "Accept", TypeProtobuf) {
		return Protobuf, nil
	}
	return 0, Errorf(http.StatusNotAcceptable, "Expecting 'Accept' to allow '%s' or '%s'", TypeProtobuf, TypeJSON)
}

// Accepts reports whether the header with the given name, such as Accept, allows a media type. An absent or empty
// header allows everything. Clients may send the header more than once.
func Accepts(h http.Header, name, media string) bool {
	values := strings.Join(h.Values(name), ",")
	if strings.TrimSpace(values) == "" {
		return true
	}
	major, _, _ := strings.Cut(media, "/")
	for item := range strings.SplitSeq(values, ",") {
		kind, params, _ := strings.Cut(item, ";")
		kind = strings.ToLower(strings.TrimSpace(kind))
		if (kind == media || kind == "*/*" || kind == major+"/*") && wanted(params) {
			return true
		}
	}
	return false
}

// wanted reports whether an item in an Accept header has no q parameter, or one above 0. It only looks at the digits, because parsing a
// header full of numbers such as 5e-324 takes tens of milliseconds.
func wanted(params string) bool {
	for p := range strings.SplitSeq(params, ";") {
		name, value, _ := strings.Cut(strings.TrimSpace(p), "=")
		if strings.EqualFold(strings.TrimSpace(name), "q") {
			value = strings.TrimSpace(value)
			return strings.Trim(value, ".0123456789") == "" && strings.Trim(value, ".0") != ""
		}
	}
	return true
}
