package conntest

import (
	"fmt"
	"strconv"
	"strings"
)

// shape is a kind of request. To check another, add it to shapes.
type shape struct {
	name           string
	method, suffix string // the suffix follows the path
	fields, body   string
}

// numbered repeats a format with n different short names.
func numbered(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, strconv.FormatInt(int64(i), 36))
	}
	return b.String()
}

func shapes() []shape {
	const (
		chunked = "Transfer-Encoding: chunked\r\n"
		form    = "Content-Type: application/x-www-form-urlencoded\r\n"
		last    = "2\r\n{}\r\n0\r\n"
	)
	long := func(s string) string { return strings.Repeat(s, 19_000/len(s)) }
	length := func(n int) string { return fmt.Sprintf("Content-Length: %d\r\n", n) }
	return []shape{
		{name: "ordinary"},
		{name: "long method", method: long("A")},
		{name: "long path", suffix: "/%41" + long("\x80")},
		{name: "redirected path", suffix: "/../x?" + long("'")},
		{name: "long parameter", suffix: "?a=%41" + long("b")},
		{name: "many parameters", suffix: "?" + numbered(4000, "%s&")},
		{name: "long field", fields: "Cookie: " + long("a=b;") + "\r\n"},
		{name: "overlong field", fields: "A: " + long("b") + long("b") + "\r\n"},
		{name: "folded field", fields: "A: b\r\n" + strings.Repeat(" "+strings.Repeat("c", 100)+"\r\n", 180)},
		{name: "190 fields", fields: numbered(190, "%s:\n")},
		{name: "900 fields", fields: numbered(900, "%s:\n")},
		{name: "repeated length", fields: strings.Repeat(length(2), 190), body: "{}"},
		{name: "long body", fields: length(64 << 10), body: strings.Repeat("\n", 64<<10)},
		{name: "endless body", fields: length(1<<20) + "A: " + long("b") + "\r\n", body: "{}"},
		{name: "expected body", fields: length(2) + "Expect: 100-continue\r\n", body: "{}"},
		{name: "form", fields: form + length(60_000), body: strings.Repeat("a", 60_000)},
		{name: "chunk extensions", fields: chunked, body: "2;" + strings.Repeat("a", 4000) + "\r\n{}\r\n0\r\n\r\n"},
		{name: "trailer names", fields: chunked + "Trailer: " + numbered(60, "%300s,") + "\r\n", body: last + "\r\n"},
		{name: "many trailer names", fields: chunked + "Trailer: " + numbered(4000, "%s,") + "\r\n", body: last + "\r\n"},
		{name: "trailer of 190", fields: chunked, body: last + numbered(190, "%s:\r\n") + "\r\n"},
		{name: "trailer of 800", fields: chunked, body: last + numbered(800, "%s:\r\n") + "\r\n"},
		{name: "trailer of line feeds", fields: chunked, body: last + "a:\n\nGET / HTTP/1.1\n" + numbered(900, "%s:\n") + "\r\n\r\n"},
	}
}

// stage is a point at which a client stops.
type stage struct {
	name, handler string
	// text returns what the client sends. first is an ordinary request.
	text     func(first, head, body string) string
	reads    bool // the client reads all answers
	body     bool // it needs a request with a body
	stranger bool // also test it without credentials
}

func stages() []stage {
	whole := func(_, head, body string) string { return head + body }
	inHeader := func(_, head, _ string) string { return head[:len(head)-2] }
	return []stage{
		{name: "in the header", handler: "answer", text: inHeader},
		{name: "in the body or trailer", handler: "read", body: true, stranger: true, text: func(_, head, body string) string {
			return head + body[:len(body)-2]
		}},
		{name: "answer unread", handler: "answer", text: whole, stranger: true},
		{name: "answer unread after the body", handler: "read", text: whole, body: true},
		{name: "stream", handler: "stream", text: whole, reads: true},
		{name: "behind an unread answer", handler: "answer", text: func(first, head, body string) string { return first + head + body }},
		{name: "in the second header", handler: "answer", reads: true, text: func(first, head, _ string) string { return inHeader("", first+head, "") }},
		{name: "idle", handler: "read", text: whole, reads: true},
	}
}
