// Package endpoint decides how to connect to registries: which certificates to trust and present, where TLS is optional, and where a
// registry may redirect to. It uses only the standard library and clusternet.
package endpoint

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Settings are the operator's rules for connections to registries.
type Settings struct {
	// Insecure has the hosts and CIDR ranges that may use plain HTTP, or a certificate that can't be verified.
	Insecure []string
	// CertsDir has a folder of certificates for each registry, like Docker's certs.d.
	CertsDir string
	// Redirects lists, for each registry, the private addresses that it may redirect to or use as its token server.
	Redirects map[string][]string
	// Isolated blocks pulls from connecting to teams' forwarded ports. Shared lists the hosts that are exempt; see isShared.
	Isolated bool
	Shared   []string

	loaded map[string]*tls.Config // the configurations that Load has read, keyed by registry
}

// Transport returns the transport for requests to a host during a pull from a registry. Both arguments are names or addresses,
// with an optional port. The host is the registry itself, a token server or an object store. As in Docker, the registry's TLS
// settings apply to all three. The transport refuses plain HTTP unless the host counts as insecure or is on this machine.
func (s Settings) Transport(ctx context.Context, registry, host string) (*http.Transport, error) {
	config, err := s.tlsConfig(registry)
	if err != nil {
		return nil, fmt.Errorf("read the certificates for %s from certs_dir: %w", registry, err)
	}
	insecure := s.IsInsecure(ctx, host)
	config.InsecureSkipVerify = insecure || s.names(registry)
	t := &http.Transport{
		TLSClientConfig: config, Protocols: &http.Protocols{},
		TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: 90 * time.Second, MaxIdleConnsPerHost: 10,
	}
	t.Protocols.SetHTTP1(true)                          // HTTP/2 would buffer up to 4 MiB of each layer
	t.Proxy = func(r *http.Request) (*url.URL, error) { // check the scheme here: no other hook sees each request before it's sent
		if r.URL.Scheme != "https" && !insecure && !isLoopback(host) {
			return nil, fmt.Errorf("%s doesn't use TLS: if that's intended, add it to insecure_registries on the agent", host)
		}
		return http.ProxyFromEnvironment(r)
	}
	byRange := insecure && !s.names(host)
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		dialer := net.Dialer{Timeout: 30 * time.Second, KeepAlive: 30 * time.Second}
		name, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		address = net.JoinHostPort(pinLocalhost(name), port)
		isProxy := name != hostname(host)
		if byRange && !isProxy {
			dialer.Control = s.stayInRanges
		}
		if s.Isolated && !isProxy && !s.isShared(registry, host) {
			return dialAsTask(ctx, dialer, network, address)
		}
		return dialer.DialContext(ctx, network, address)
	}
	return t, nil
}

// IsInsecure reports whether Insecure lists a host, or has CIDR ranges that contain all of the host's addresses.
func (s Settings) IsInsecure(ctx context.Context, host string) bool {
	if s.names(host) {
		return true
	}
	if !slices.ContainsFunc(s.Insecure, func(entry string) bool { return strings.Contains(entry, "/") }) {
		return false
	}
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", pinLocalhost(hostname(host)))
	return err == nil && len(addresses) > 0 && !slices.ContainsFunc(addresses, func(a netip.Addr) bool { return !inRanges(s.Insecure, a) })
}

// names reports whether Insecure matches the host's literal name or address. It does no DNS lookup.
func (s Settings) names(host string) bool {
	a, err := netip.ParseAddr(hostname(host))
	return slices.Contains(s.Insecure, host) || err == nil && inRanges(s.Insecure, a)
}

// IsLoopback reports whether a URL's host is written as a loopback address, or as localhost.
func IsLoopback(u *url.URL) bool { return isLoopback(u.Host) || Host(u) == "127.0.0.1" }

func isLoopback(host string) bool {
	a, err := netip.ParseAddr(pinLocalhost(hostname(host)))
	return err == nil && a.IsLoopback()
}

// stayInRanges refuses to connect outside the insecure ranges, in case a host's DNS answer has changed since IsInsecure checked it.
func (s Settings) stayInRanges(_, address string, _ syscall.RawConn) error {
	if a, err := netip.ParseAddrPort(address); err != nil || !inRanges(s.Insecure, a.Addr()) {
		return fmt.Errorf("%s is outside the ranges in insecure_registries", address)
	}
	return nil
}

func inRanges(entries []string, a netip.Addr) bool {
	return slices.ContainsFunc(entries, func(entry string) bool {
		prefix, err := netip.ParsePrefix(entry)
		return err == nil && prefix.Contains(a.Unmap())
	})
}

// Allows reports whether s.Redirects lets a registry redirect the agent to a URL.
func (s Settings) Allows(registry string, to *url.URL) bool {
	a, err := netip.ParseAddr(Host(to))
	if err != nil {
		return false
	}
	port := to.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[to.Scheme]
	}
	for of, entries := range s.Redirects {
		if Canonical(of) == Canonical(registry) && (inRanges(entries, a) || slices.Contains(entries, a.String()) ||
			slices.Contains(entries, net.JoinHostPort(a.String(), port))) {
			return true
		}
	}
	return false
}

// IsPrivate reports whether a URL's host is written as a private, loopback or link-local address. An irregular number
// such as 0x7f.1 counts too, because proxies and resolvers may read it as such an address.
func IsPrivate(u *url.URL) bool {
	host := Host(u)
	if a, err := netip.ParseAddr(host); err == nil {
		a = a.WithZone("").Unmap()
		return a.IsPrivate() || a.IsLoopback() || a.IsLinkLocalUnicast() || a.IsLinkLocalMulticast() || a.IsUnspecified()
	}
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	last := host[strings.LastIndexByte(host, '.')+1:]
	digits := "0123456789"
	if hex, ok := strings.CutPrefix(last, "0x"); ok {
		last, digits = hex, digits+"abcdef"
	}
	return strings.Trim(last, digits) == "" || strings.ContainsAny(host, ":%")
}

// Host returns a URL's host without the port. Every spelling of localhost becomes 127.0.0.1.
func Host(u *url.URL) string {
	if strings.HasSuffix("."+strings.TrimSuffix(strings.ToLower(u.Hostname()), "."), ".localhost") {
		return "127.0.0.1"
	}
	return u.Hostname()
}

// Canonical normalizes the name of a registry or repository for comparison. Docker writes these names in many ways.
func Canonical(s string) string {
	s = strings.TrimPrefix(strings.TrimPrefix(s, "https://"), "http://")
	for _, ending := range []string{"/", "/v1", "/v2"} {
		s = strings.TrimSuffix(s, ending)
	}
	host, rest, nested := strings.Cut(s, "/")
	if host == "index.docker.io" || host == "registry-1.docker.io" {
		host = DockerHub
	}
	if nested {
		return host + "/" + rest
	}
	return host
}

// DockerHub is the canonical name of Docker's registry.
const DockerHub = "docker.io"

func hostname(host string) string { return (&url.URL{Host: host}).Hostname() }

// pinLocalhost replaces localhost with 127.0.0.1, because the name usually resolves to ::1 too, and Go tries ::1 first.
// If a registry listens only on 127.0.0.1, any user could take its port on ::1, and impersonate the registry without TLS.
func pinLocalhost(name string) string {
	if name == "localhost" {
		return "127.0.0.1"
	}
	return name
}
