package frontdoor

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Status returns the status of a job's routes.
func (t *Table) Status(team, name string) (all []job.RouteStatus) {
	state := t.states[team]
	if state == nil || state.Job(name) == nil {
		return nil
	}
	doors, problem := t.readyDoors()
	j, targets := state.Job(name), targetsOf(state, name)
	guards := guardsOf(jobID{team, name}, state, targets)
	for _, r := range j.WantedRoutes() {
		s := job.RouteStatus{Host: r.Host, Path: r.Path, TCPPort: r.TCPPort, Port: r.Port, URL: t.url(r, doors)}
		s.Instances = len(targets.servers(r))
		s.Protected = slices.ContainsFunc(guards.of(r), func(g guard) bool { return g.when == "" })
		n := slices.IndexFunc(t.routes, func(o Route) bool { return o.Same(r) })
		switch {
		case r.IsTCP() && j.Claims.HasLost(r.Claim()):
			s.Instances, s.Problem = 0, "the team has lost the right to this port: "+j.Claims.Reason
		case j.Claims.HasLost(r.Claim()):
			s.Instances, s.Problem = 0, "the team has lost the right to this host: "+j.Claims.Reason
		case n < 0:
			s.Problem = "its host or its path is invalid"
		case t.routes[n].Team != team || t.routes[n].Job != name:
			s.Problem = "it belongs to " + t.routes[n].holderFor(team)
		case guards.unusableSecret(r) != "":
			s.Problem = fmt.Sprintf("it admits nobody, because the secret %.100q has no password", guards.unusableSecret(r))
		case problem != "":
			s.Problem = problem
		case r.IsTCP() && addressOfPort(doors, r.TCPPort) == "":
			s.Problem = fmt.Sprintf("no front door has the port %d; an administrator can add it to tcp_ports of `mezzo install ingress`", r.TCPPort)
		case t.omitted[jobID{team, name}]:
			s.Problem = "the front door is full; remove some of the team's routes"
		case t.crowded[r.Host]:
			s.Problem = "it has only HTTP, because too many of its hosts have routes without its certificate"
		case s.Instances == 0:
			s.Problem = "no instance is ready"
		}
		all = append(all, s)
	}
	return all
}

// readyDoors returns the front doors that are serving, sorted by address. If there are none, problem says why.
func (t *Table) readyDoors() (_ []door, problem string) {
	doors, installed := doorsOf(t.states)
	doors = slices.DeleteFunc(doors, func(d door) bool { return !d.instance.Serving() })
	slices.SortFunc(doors, func(a, b door) int { return cmp.Compare(a.instance.Address, b.instance.Address) })
	switch {
	case len(doors) > 0:
		return doors, ""
	case installed:
		return nil, "the front door has no ready instance; an administrator can see why with `mezzo job status ingress`"
	}
	return nil, "no front door is installed; an administrator can run `mezzo install ingress`"
}

// addressOfPort returns the address of a TCP port on the first front door that has the port, or "".
func addressOfPort(doors []door, port int) string {
	for _, d := range doors {
		if slices.Contains(d.settings().RoutePorts(), port) {
			return net.JoinHostPort(d.instance.Address, strconv.Itoa(port))
		}
	}
	return ""
}

func (t *Table) url(r job.Route, doors []door) string {
	if r.IsTCP() {
		if address := addressOfPort(doors, r.TCPPort); address != "" {
			return "tcp://" + address
		}
		return r.String()
	}
	settings := &job.FrontDoor{HTTPPort: 80, HTTPSPort: 443}
	if len(doors) > 0 {
		settings = doors[0].settings()
	}
	if r.TLS != job.TLSNone && t.certified[r.Host] {
		return "https://" + r.Host + portSuffix(settings.PublicHTTPSPort(), 443) + r.Path
	}
	return "http://" + r.Host + portSuffix(settings.HTTPPort, 80) + r.Path
}
