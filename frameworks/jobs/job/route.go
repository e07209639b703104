package job

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/idna"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/encoding/lazyregexp"
)

// The values of Route.TLS.
const (
	TLSACME   = "acme"
	TLSSecret = "secret"
	TLSNone   = "none"
)

// Route forwards traffic to a port of the job's ready instances. It matches either requests by host and path, or connections by TCP port.
type Route struct {
	// Host is the name that clients ask for, such as "shop.example.com". It's stored in lowercase ASCII, without a trailing dot.
	// "*.example.com" matches any name one level below example.com that has no route of its own. A route needs a host or a `tcp_port`.
	Host string `json:"host" hcl:"host,optional"`
	// TCPPort makes this a TCP route, which gets all connections to that port of the front doors. The port must be in
	// the front doors' `tcp_ports`. A TCP route has no host, path or certificate.
	TCPPort int `json:"tcp_port,omitempty" hcl:"tcp_port,optional"`
	// Path limits the route to a path and everything below it: "/api" matches /api and /api/cart, but not /apix. The longest path wins,
	// and the service gets the whole path. By default, it's "/".
	Path string `json:"path,omitempty" hcl:"path,optional"`
	// Port is the name of one of the task's ports, or the number of a port in the task's container. The default is the
	// task's first port. If the task has no ports, the default is `tcp_port`.
	Port string `json:"port,omitempty" hcl:"port,optional"`
	// TLS says where the host's certificate comes from: "acme", "secret" or "none". The default is "secret" if `secret`
	// is set, and "acme" otherwise. If the operator hasn't set up ACME, "acme" is the same as "none".
	TLS string `json:"tls,omitempty" hcl:"tls,optional"`
	// Secret names the team's secret that has the certificate, its chain and its private key, in PEM.
	Secret string `json:"secret,omitempty" hcl:"secret,optional"`
	// PasswordSecret names the team's secret with a password that clients must send, with any user name. The service doesn't get the
	// password, and doesn't restart when it changes. See docs/front-door.md#keep-a-route-private.
	PasswordSecret string `json:"password_secret,omitempty" hcl:"password_secret,optional"`
	// Allow admits only clients with these IPv4 addresses or ranges, as in ["192.0.2.0/24"]. It can have up to 32 entries.
	Allow []string `json:"allow,omitzero" hcl:"allow,optional"`
}

// String returns the host and the path, as in shop.example.com/api, or the TCP port, as in tcp:5432.
func (r Route) String() string { return r.Claim() + r.Path }

// IsTCP reports whether the route has a TCP port instead of a host.
func (r Route) IsTCP() bool { return r.TCPPort != 0 }

// Claim returns the host or TCP port that a team must be allowed to use for this route. A port is written as in tcp:5432.
func (r Route) Claim() string {
	if r.IsTCP() {
		return "tcp:" + strconv.Itoa(r.TCPPort)
	}
	return r.Host
}

// IsWildcard reports whether a route's host is a wildcard, such as *.example.com.
func IsWildcard(host string) bool { return strings.HasPrefix(host, "*.") }

// WildcardOf returns the wildcard that matches an exact host, such as *.example.com for shop.example.com, or "" if there is none.
func WildcardOf(host string) string {
	_, parent, hasParent := strings.Cut(host, ".")
	if !hasParent || IsWildcard(host) {
		return ""
	}
	return "*." + parent
}

const (
	maxHost      = 253
	maxRoutePath = 256
)

// Hosts and paths go into the proxy's configuration, so these patterns exclude all characters that are special there.
var (
	// The last label begins with a letter, which rules out IP addresses.
	routeHost = lazyregexp.New(`^(\*\.)?([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)*[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)
	routePath = regexp.MustCompile(`^(/[A-Za-z0-9._~-]+)+$`)
)

// Valid reports whether the host and the path are valid and normalized.
func (r Route) Valid() bool {
	if r.IsTCP() {
		return r.Host == "" && r.Path == ""
	}
	return validHost(r.Host) && validPath(r.Path)
}

func validHost(host string) bool { return len(host) <= maxHost && routeHost().MatchString(host) }

func validPath(path string) bool {
	dotted := strings.Contains(path+"/", "/./") || strings.Contains(path+"/", "/../")
	return path == "/" || len(path) <= maxRoutePath && routePath.MatchString(path) && !dotted
}

// RoutedPort resolves a Route.Port to the port number inside an instance's container. It returns 0 if there is no such port.
func (t *Task) RoutedPort(port string, i *Instance) uint16 {
	n := t.PortIndex(port)
	if n < 0 {
		return portNumber(port)
	}
	number := t.Ports[n].To
	if number == 0 && n < len(i.Ports) {
		number = i.Ports[n].Number
	}
	return uint16(number) //nolint:gosec // it's a port
}

func portNumber(text string) uint16 {
	number, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0
	}
	return uint16(number)
}

func (s *Spec) normalizeRoutes(p *problems) {
	t := &s.Task
	t.Routed = nil
	if len(s.Routes) == 0 {
		return
	}
	if len(s.Routes) > maxBlocks {
		p.require(false, "there can be at most %d routes", maxBlocks)
		return
	}
	p.require(s.Type != Batch, "only services and system jobs can have routes")
	p.require(!t.IsPod(), "a pod can't have routes")
	t.joinCluster(p, "a job with a route")
	seen := map[string]bool{}
	for n := range s.Routes {
		r := &s.Routes[n]
		if r.IsTCP() {
			r.normalizeTCP(p, t)
		} else {
			r.normalizeAddress(p)
			r.normalizeTLS(p)
		}
		r.normalizePort(p, t)
		r.normalizeProtection(p)
		p.require(!seen[r.String()], "there are two routes for %.300q", r.String())
		seen[r.String()] = true
		t.Routed = append(t.Routed, r.Port)
	}
	slices.Sort(t.Routed)
	t.Routed = slices.Compact(t.Routed)
}

func (t *Task) joinCluster(p *problems, what string) {
	if len(t.Networks) == 0 {
		t.Networks = []string{clusternet.Name}
	}
	p.require(slices.Equal(t.Networks, []string{clusternet.Name}), "%s runs on the network %q; remove networks", what, clusternet.Name)
}

func (r *Route) normalizeTCP(p *problems, t *Task) {
	p.between("route.tcp_port", r.TCPPort, 1, 65535)
	r.TLS = cmp.Or(r.TLS, TLSNone)
	p.require(r.Host == "" && r.Path == "" && r.Secret == "" && r.TLS == TLSNone,
		"route %q passes connections on as they are, so it can't have a host, a path or a certificate", r.Claim())
	r.Port = r.PortIn(t)
}

// PortIn returns the route's Port. If a TCP route has no Port and the task has no ports either, it returns TCPPort.
func (r Route) PortIn(t *Task) string {
	if r.IsTCP() && r.Port == "" && len(t.Ports) == 0 {
		return strconv.Itoa(r.TCPPort)
	}
	return r.Port
}

func (r *Route) normalizeAddress(p *problems) {
	name, isWildcard := strings.CutPrefix(r.Host, "*.")
	host, err := idna.Lookup.ToASCII(name)
	host = strings.TrimSuffix(host, ".")
	if isWildcard {
		host = "*." + host
	}
	if err == nil && validHost(host) {
		r.Host = host
	} else {
		p.require(false, `route.host must be a name such as "shop.example.com" or "*.example.com", without a scheme or a port, not %.80q; `+
			"a TCP route has a tcp_port instead", r.Host)
	}
	if r.Path != "//" {
		r.Path = cmp.Or(strings.TrimSuffix(r.Path, "/"), "/")
	}
	p.require(validPath(r.Path), `route.path must be like "/api/v1", with up to %d letters, digits, single slashes and "-._~", not %.80q`,
		maxRoutePath, r.Path)
}

func (r *Route) normalizePort(p *problems, t *Task) {
	if n := t.PortIndex(r.Port); n >= 0 {
		r.Port = t.Ports[n].Name
		p.require(t.Ports[n].Protocol != "udp", "route %.80q: port %.40q is for UDP, but requests come over TCP", r.String(), r.Port)
		return
	}
	advice := fmt.Sprintf("the task needs a block like: port %.40q {}", cmp.Or(r.Port, "http"))
	if len(t.Ports) > 0 {
		advice = fmt.Sprintf("the name of one of the task's ports, such as %.40q; there is no port %.40q", t.Ports[0].Name, r.Port)
	}
	p.require(portNumber(r.Port) != 0, "route %.80q needs the number of a port, or %s", r.String(), advice)
}

func (r *Route) normalizeTLS(p *problems) {
	if r.Secret != "" {
		r.TLS = cmp.Or(r.TLS, TLSSecret)
	}
	p.choice("route.tls", &r.TLS, TLSACME, TLSSecret, TLSNone)
	p.require((r.TLS == TLSSecret) == (r.Secret != ""), `route %.80q: tls = "secret" and secret = "NAME" go together`, r.String())
}

// Same reports whether two routes have the same host and path, or the same TCP port.
func (r Route) Same(o Route) bool {
	return r.Host == o.Host && r.Path == o.Path && r.TCPPort == o.TCPPort
}

// Routes returns the job's WantedRoutes, except for those whose host or TCP port the team may no longer use.
func (j *Job) Routes() []Route {
	if j.Claims == nil || len(j.Claims.Lost) == 0 {
		return j.WantedRoutes()
	}
	return slices.DeleteFunc(slices.Clone(j.WantedRoutes()), func(r Route) bool { return j.Claims.HasLost(r.Claim()) })
}

// WantedRoutes returns the routes that a job asks for. Until an update has succeeded, they include the stable version's
// routes, because the job may roll back. A stopped job has none.
func (j *Job) WantedRoutes() []Route {
	if j.Stopped {
		return nil
	}
	routes := j.Spec().Routes
	if stable := j.Version(j.Stable); stable != nil {
		for _, r := range stable.Spec.Routes {
			if !slices.ContainsFunc(routes, r.Same) {
				routes = append(slices.Clip(routes), r)
			}
		}
	}
	return routes
}

// RoutedSince returns when the job began to have a route with r's host and path. It only searches the versions that are still stored.
func (j *Job) RoutedSince(r Route) (since time.Time) {
	for _, v := range slices.Backward(j.Versions) {
		if slices.ContainsFunc(v.Spec.Routes, r.Same) {
			since = v.Time
		} else if !since.IsZero() {
			break
		}
	}
	if j.Resumed.After(since) { // count from the resume, because another job may have taken the route while this job was stopped
		return j.Resumed
	}
	return since
}

// HasHadRoutes reports whether any of a job's stored versions has a route.
func (j *Job) HasHadRoutes() bool {
	return slices.ContainsFunc(j.Versions, func(v *Version) bool { return len(v.Spec.Routes) > 0 })
}

const (
	// doorPatience limits how long a draining instance waits for the front doors, so that an unreachable front door can't block updates.
	doorPatience = 30 * time.Second
	// doorReload is how long a front door may need to reload after it receives new files.
	doorReload = 2 * time.Second
)

// DrainEnd returns when to stop a draining instance. For an instance with routes, the drain period starts only once the
// front doors have stopped routing to it.
func (j *Job) DrainEnd(i *Instance) time.Time {
	drain := j.Spec().Update.Drain.Value()
	switch {
	case len(j.TaskOf(i).Routed) == 0:
		return i.Since.Add(drain)
	case i.Unrouted.IsZero():
		return i.Since.Add(doorPatience + drain)
	}
	return i.Unrouted.Add(max(drain, doorReload))
}

// RouteStatus is the current status of a route.
type RouteStatus struct {
	Host string `json:"host"`
	Path string `json:"path"`
	Port string `json:"port"`
	// TCPPort is set instead of Host and Path for a TCP route.
	TCPPort int `json:"tcp_port,omitempty"`
	// Protected is set if the route asks for a password, or admits only some addresses.
	Protected bool `json:"protected,omitempty"`
	// URL starts with https once the route has a certificate. A TCP route's URL starts with tcp, and has one front door's address.
	URL string `json:"url"`
	// Instances is the number of instances that can receive the route's requests.
	Instances int `json:"instances"`
	// Problem says why the route isn't served.
	Problem string `json:"problem,omitempty"`
}
