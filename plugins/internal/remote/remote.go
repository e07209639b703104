// Package remote has helpers for plugins that talk to a service over HTTP.
//
// It imports only the standard library.
package remote

import (
	"net/netip"
	"net/url"
)

// InClearText reports whether requests to a URL would cross the network unencrypted.
func InClearText(u *url.URL) bool {
	ip, err := netip.ParseAddr(u.Hostname())
	return u.Scheme == "http" && u.Hostname() != "localhost" && (err != nil || !ip.IsLoopback())
}
