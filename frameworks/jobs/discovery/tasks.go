package discovery

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

// TaskDNS is the DNS server for the resolvers of tasks; see package taskdns. It answers only queries that a team has signed.
type TaskDNS struct {
	packets net.PacketConn
	public  *DNS
	// self is the host that this scheduler advertises.
	self string

	mu sync.RWMutex
	// teams holds each team's view, keyed by the name of the team's TSIG key.
	teams map[string]taskView
	// peers has the hosts of the other schedulers.
	peers []string

	hosts hosts
	// sources caches the local address that this machine uses to reach each agent, by the agent's address.
	sources sync.Map
}

type taskView struct {
	*DNS

	own *Directory
}

// NewTaskDNS returns a DNS server that uses the given UDP socket. Each team can resolve its own jobs and the jobs of
// the public teams. The self argument is the host that this scheduler advertises.
func NewTaskDNS(packets net.PacketConn, public *DNS, self string) *TaskDNS {
	return &TaskDNS{packets: packets, public: public, self: self}
}

// SetTeams replaces the set of teams whose tasks may send queries.
func (d *TaskDNS) SetTeams(teams []*Directory) {
	d.mu.Lock()
	defer d.mu.Unlock()
	views := map[string]taskView{}
	for _, own := range teams {
		key := own.Team + "." + d.public.Domain
		if views[key] = d.teams[key]; views[key].own != own { // a view has a cache, so keep it if possible
			views[key] = taskView{own: own, DNS: &DNS{
				Domain: d.public.Domain, Teams: map[string]*Directory{own.Team: own}, Public: d.public.Public,
				forTasks: true, exposing: d.exposingTo(own.Team),
			}}
		}
	}
	d.teams = views
}

// exposingTo returns the DNS.exposing hook for a client team. The hook lets that team resolve any job that exposes a port to the team.
func (d *TaskDNS) exposingTo(client string) func(team, dnsName string, from asker) *Directory {
	return func(team, dnsName string, from asker) *Directory {
		view, found := d.view(team + "." + d.public.Domain)
		if !found {
			return nil
		}
		state, _ := view.own.Store.State(team)
		if j := from.findExposing(state, dnsName); j == nil || !j.Spec().Task.ExposesTo(client) {
			return nil
		}
		return view.own
	}
}

// SetPeers replaces the hosts of the other schedulers, which must use the same port.
func (d *TaskDNS) SetPeers(peers []string) {
	d.mu.Lock()
	d.peers = peers
	d.mu.Unlock()
	all := d.schedulers()
	d.hosts.resolve(len(all), func(n int) string { return all[n] }) // look up the hosts now, so that they're known by the first launch
}

func (d *TaskDNS) schedulers() []string {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return append([]string{d.self}, d.peers...)
}

func (d *TaskDNS) view(key string) (_ taskView, found bool) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	view, found := d.teams[strings.ToLower(key)]
	return view, found
}

// Serve answers queries until the socket is closed.
func (d *TaskDNS) Serve() error {
	server := &dns.Server{PacketConn: d.packets, Handler: d, UDPSize: maxQuery, TsigProvider: taskdns.Keys(d.key)}
	server.DecorateReader = func(r dns.Reader) dns.Reader { return queryReader{Reader: r} }
	return server.ActivateAndServe()
}

func (d *TaskDNS) key(name string) string {
	view, found := d.view(name)
	if !found {
		return ""
	}
	state, _ := view.own.Store.State(view.own.Team)
	return state.DNSKey()
}

// ServeDNS implements dns.Handler.
func (d *TaskDNS) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	_ = w.WriteMsg(d.reply(query, w.TsigStatus() == nil, false))
}

// reply returns the answer to a query, which is signed when it's sent. valid says whether package dns verified the query's first signature.
func (d *TaskDNS) reply(query *dns.Msg, valid, tcp bool) *dns.Msg {
	signature := taskdns.Signature(query)
	if signature == nil || !valid {
		return new(dns.Msg).SetRcode(query, dns.RcodeRefused)
	}
	view, found := d.view(signature.Hdr.Name)
	if !found { // the team has just been removed
		return new(dns.Msg).SetRcode(query, dns.RcodeRefused)
	}
	from := view.own.askerOf(query)
	var m *dns.Msg
	if request, watching := taskdns.Watch.In(query); watching {
		m = view.watch(query, request)
	} else {
		m = view.untruncated(query, from)
	}
	if from.view == Inside { // allow stale answers: on the "cluster" network, an old address can't reach another team's container
		taskdns.Lasting.Add(m, "")
	}
	m.Truncate(replySize(query, tcp) - dns.Len(signature)) // leave room for our signature, which is as long as the query's
	m.Compress = true
	taskdns.Sign(m, signature.Hdr.Name)
	return m
}

// Servers returns the addresses at which an agent reaches the schedulers' DNS servers, starting with this scheduler.
func (d *TaskDNS) Servers(agent string) (all []netip.AddrPort) {
	own, _ := netip.ParseAddrPort(d.packets.LocalAddr().String())
	names := append([]string{agent}, d.schedulers()...)
	found, _ := d.hosts.resolve(len(names), func(n int) string { return names[n] })
	at, servers := found[0], found[1:]
	switch advertised := servers[0]; {
	case !own.Addr().IsUnspecified():
		servers[0] = own.Addr()
	case !advertised.IsValid() || advertised.IsLoopback() || advertised.IsUnspecified():
		servers[0] = d.source(at)
	}
	for _, a := range servers {
		server := netip.AddrPortFrom(a.Unmap(), own.Port())
		if a.IsValid() && !slices.Contains(all, server) && (!a.IsLoopback() || at.IsLoopback() || at.IsValid() && d.source(at) == at) {
			all = append(all, server)
		}
	}
	return all[:min(len(all), taskdns.MaxServers)]
}

// source returns this machine's source address for packets to the given address, or the zero Addr if there's no route. It sends nothing.
func (d *TaskDNS) source(to netip.Addr) (from netip.Addr) {
	if known, found := d.sources.Load(to); found {
		return known.(netip.Addr) //nolint:forcetypeassert // d.sources holds only netip.Addr values
	}
	if !to.IsValid() {
		return from
	}
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, taskdns.Port)))
	if err != nil {
		return from
	}
	defer conn.Close()
	local, _ := netip.ParseAddrPort(conn.LocalAddr().String())
	d.sources.Store(to, local.Addr())
	return local.Addr()
}
