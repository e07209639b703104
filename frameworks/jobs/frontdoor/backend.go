package frontdoor

import (
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// maxServers limits the total number of servers in a job's backends, so that the job's HAProxy settings fit into one file (see part.go).
const maxServers = 600

var (
	notInName = regexp.MustCompile(`[^a-z0-9-]`)
	base64URL = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)
)

// BackendPrefix returns the prefix of a job's backend names. It includes the team and the job, so that they appear in HAProxy's log.
// The backends for HTTP are named PREFIX.PORT.N and PREFIX.PORT.N-grpc. The monitoring package relies on that form.
func BackendPrefix(team, name string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", team, name))
	return fmt.Sprintf("%.30s.%.30s.%x", notInName.ReplaceAllString(team, "_"), notInName.ReplaceAllString(name, "_"), sum[:8])
}

// backend is where an HTTP route's requests go, if they pass the rules.
type backend struct {
	port    string
	servers []netip.AddrPort
	rules   string
}

func (b backend) equal(o backend) bool {
	return b.port == o.port && b.rules == o.rules && slices.Equal(b.servers, o.servers)
}

// addRoutes adds a job's routes and their backends. HTTP routes with the same port, servers and rules share a backend.
func (e *entry) addRoutes(state *job.State, routes []job.Route) {
	var backends []backend
	var tcpRoutes []job.Route
	targets := targetsOf(state, e.job.name)
	guards := guardsOf(e.job, state, targets)
	for _, r := range routes {
		if r.IsTCP() {
			tcpRoutes = append(tcpRoutes, r)
			continue
		}
		b := backend{notInName.ReplaceAllString(r.Port, "_"), targets.servers(r), guards.httpRules(r)}
		n := slices.IndexFunc(backends, b.equal)
		if n < 0 {
			n = len(backends)
			backends = append(backends, b)
		}
		plainHTTP := "redirect"
		if r.TLS == job.TLSNone {
			plainHTTP = "plain"
		}
		// The trailing slash keeps /api/ from matching /apix/.
		e.add("routes.map", fmt.Sprintf("%s/ %s.%s.%d+%s", strings.TrimSuffix(r.String(), "/"), e.key, b.port, n, plainHTTP))
	}
	share := maxServers / (len(backends) + len(tcpRoutes))
	for n, b := range backends {
		name, servers := fmt.Sprintf("%s.%s.%d", e.key, b.port, n), sample(b.servers, share)
		// Don't reuse connections. If an instance closed an idle one just as a request arrived, the instance would seem to have crashed.
		e.addBackend("backends.cfg", name, b.rules+"option http-server-close", servers)
		e.addBackend("backends.cfg", name+"-grpc", b.rules+"timeout server 1h\ndefault-server proto h2", servers)
	}
	for _, r := range tcpRoutes {
		name := fmt.Sprintf("%s.tcp-%d", e.key, r.TCPPort)
		e.add("tcp.map", fmt.Sprint(r.TCPPort, " ", name))
		e.addBackend("tcp-backends.cfg", name, "mode tcp\n"+guards.tcpRules(r), sample(targets.servers(r), share))
	}
}

func (e *entry) addBackend(file, name, settings string, servers []netip.AddrPort) {
	e.add(file, "backend "+name+"\n"+settings)
	if len(servers) > 1 { // health checks are useless with a single server
		e.add(file, "default-server check")
	}
	for _, s := range servers {
		e.add(file, fmt.Sprintf("server %s %[1]s", s))
	}
}

// addChallenges makes the front doors answer ACME challenges for the hosts that use ACME.
func (e *entry) addChallenges(routes []job.Route, thumbprint string) {
	hosts := map[string]bool{}
	for _, r := range routes {
		if r.TLS == job.TLSACME && !job.IsWildcard(r.Host) && base64URL.MatchString(thumbprint) {
			hosts[r.Host] = true
		}
	}
	for _, host := range slices.Sorted(maps.Keys(hosts)) {
		e.add("challenges.map", host+" "+thumbprint)
	}
}

// targets has the instances of a job that can get requests, sorted by address. A canary counts like any other instance.
type targets []target

type target struct {
	address  netip.Addr
	instance *job.Instance
	spec     *job.Spec
}

func targetsOf(state *job.State, name string) (all targets) {
	specs := map[int]*job.Spec{}
	for _, v := range state.Job(name).Versions {
		specs[v.Revision] = &v.Spec
	}
	for i := range state.InstancesFrom(name, 0) {
		// The address comes from the executor, so it isn't trusted.
		address, err := netip.ParseAddr(i.IP)
		if err == nil && address.Is4() && address.IsGlobalUnicast() && i.Serving() {
			all = append(all, target{address, i, specs[i.Revision]})
		}
	}
	slices.SortFunc(all, func(a, b target) int { return a.address.Compare(b.address) })
	return all
}

// servers returns the sorted addresses of the instances that serve a route.
func (all targets) servers(r job.Route) (servers []netip.AddrPort) {
	ports := map[*job.Spec]string{}
	for _, t := range all {
		if _, known := ports[t.spec]; !known {
			ports[t.spec] = portOf(t.spec, r)
		}
		if port := ports[t.spec]; port != "" {
			servers = append(servers, netip.AddrPortFrom(t.address, t.spec.Task.RoutedPort(port, t.instance)))
		}
	}
	servers = slices.DeleteFunc(servers, func(s netip.AddrPort) bool { return s.Port() == 0 })
	slices.SortFunc(servers, netip.AddrPort.Compare)
	return slices.Compact(servers)
}

// portOf returns the port on which a spec's instances serve a route, or "". During an update, old instances may use a different port.
func portOf(s *job.Spec, r job.Route) string {
	if n := slices.IndexFunc(s.Routes, r.Same); n >= 0 {
		r = s.Routes[n]
	}
	if !slices.Contains(s.Task.Routed, r.Port) { // the network would block the front door's connections to this port
		return ""
	}
	return r.Port
}

// sample picks up to the given number of servers. It picks by hash, so the chosen servers are spread over many machines and rarely change.
func sample(servers []netip.AddrPort, most int) []netip.AddrPort {
	if len(servers) <= most {
		return servers
	}
	rank := func(s netip.AddrPort) int { return int(crc32.ChecksumIEEE(s.Addr().AsSlice()) >> 1) }
	slices.SortStableFunc(servers, func(a, b netip.AddrPort) int { return rank(a) - rank(b) })
	return servers[:most]
}
