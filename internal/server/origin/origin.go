// Package origin keeps web pages from using an API through the browser of the person who reads them. Browsers can reach loopback, and add
// cookies, certificates and remembered passwords to a page's requests. The package imports only the standard library.
package origin

import (
	"net"
	"net/http"
	"strings"
)

// Foreign reports whether a page of another origin has caused a request, which must then be refused. No method is harmless: a GET can load
// a script, open a WebSocket, or show by its status that something exists.
//
// Over plain HTTP, a browser may not say which page has caused a GET. So Foreign also tells it to keep the response from other origins.
func Foreign(w http.ResponseWriter, r *http.Request) bool {
	w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
	w.Header().Set("X-Frame-Options", "DENY")
	var protection http.CrossOriginProtection
	return fromPlainHTTP(r) || protection.Check(&http.Request{Method: http.MethodPost, Host: r.Host, URL: r.URL, Header: r.Header}) != nil
}

// fromPlainHTTP reports whether a page without TLS is using a server with TLS. Anyone on the browser's network path can forge such a page
// for the server's own host and port. Chromium opens WebSockets without Sec-Fetch-Site, and CrossOriginProtection then ignores the scheme.
func fromPlainHTTP(r *http.Request) bool {
	return Secure(r) && r.Header.Get("Sec-Fetch-Site") == "" && strings.HasPrefix(r.Header.Get("Origin"), "http:")
}

// Secure reports whether the browser uses HTTPS, perhaps to a proxy. A client that lies here affects only itself.
func Secure(r *http.Request) bool {
	return r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https"
}

// Unknown reports whether a browser has opened an address without saying where it's from. Its user may have typed it. But the request looks
// the same if they've typed another address, or followed a link in a mail program, and that server has redirected them. So it must not
// change anything.
func Unknown(r *http.Request) bool {
	return r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Site") == "none"
}

// Refusal is the text for a foreign request.
const Refusal = "Pages on other sites may not use this endpoint; if you followed a link, enter its address yourself"

// SessionCookie is part of the names of the web UI's cookies. Browsers send those to all ports of the master's host.
const SessionCookie = "mezzo-session"

// The cookies of a single sign-on: one while it's under way, and one that says why it has failed.
const (
	AttemptCookie = SessionCookie + "-attempt"
	ErrorCookie   = SessionCookie + "-error"
)

// CookieName returns the name of one of those cookies at a host. It contains the port, because all ports of a host share their cookies.
// With the prefix __Host-, other hosts in the domain can't set the cookie.
func CookieName(base, host string, secure bool) string {
	if _, port, err := net.SplitHostPort(host); err == nil {
		base += "-" + port
	}
	if secure {
		return "__Host-" + base
	}
	return base
}
