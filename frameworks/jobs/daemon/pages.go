package daemon

import (
	"net"
	"net/url"
	"os"
)

// pagesOf returns the URL of a team's web UI. The master's UI recognizes such a URL by its fragment.
func (c *Config) pagesOf(team string) string {
	u := url.URL{Scheme: "http", Host: c.Advertise, Path: "/", RawQuery: "team=" + team, Fragment: "/jobs"}
	if c.CertFile != "" {
		u.Scheme = "https"
	}
	if host, port, _ := net.SplitHostPort(c.Advertise); host == "" || net.ParseIP(host).IsUnspecified() {
		name, _ := os.Hostname() // if this fails, the URL has no host, and the master just shows no link
		u.Host = net.JoinHostPort(name, port)
	}
	return u.String()
}
