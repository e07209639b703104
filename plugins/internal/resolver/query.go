//go:build linux

package resolver

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

const (
	// timeout is for a whole query. Clients give up after 5 s, and the scheduler waits 2 s for an instance that is starting.
	timeout = 4 * time.Second
	// If a DNS server hasn't replied within serverPatience, the next server is asked too. schedulerPatience does the same for schedulers.
	serverPatience, schedulerPatience = time.Second, 250 * time.Millisecond
	// shortPatience is how long to wait for the schedulers if the name is relative, or if there's a cached reply.
	shortPatience = time.Second
	// longPatience is how long to wait for the complete reply after a truncated one.
	longPatience = time.Second
)

// ServeDNS implements dns.Handler.
func (c *container) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	var m *dns.Msg
	protocol, size := w.LocalAddr().Network(), dns.MinMsgSize
	if len(query.Question) == 1 && c.queries.TryAcquire(1) {
		defer c.queries.Release(1)
		m = c.resolve(protocol, query)
	}
	if m == nil {
		m = &dns.Msg{MsgHdr: dns.MsgHdr{Rcode: dns.RcodeServerFailure}}
	}
	m.SetRcode(query, m.Rcode).RecursionAvailable = true
	if protocol == "tcp" {
		size = dns.MaxMsgSize
		defer time.AfterFunc(timeout, func() { _ = w.Close() }).Stop() // disconnect a client that doesn't read the reply
	} else if options := query.IsEdns0(); options != nil {
		size = int(options.UDPSize())
	}
	m.Truncate(size)
	_ = w.WriteMsg(m) // on error, the client retries
}

// resolve returns the reply to a query, or nil if no server has one.
func (c *container) resolve(protocol string, query *dns.Msg) *dns.Msg {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	name := query.Question[0].Name
	_, domain, _ := strings.Cut(c.Zone.Domain, ".")
	switch {
	case c.Zone.Domain == "":
		return c.askServers(ctx, protocol, query)
	case dns.IsSubDomain(domain+".", name):
		// Also try the usual servers, because they may be set up to forward the domain to a scheduler that the agent can't reach.
		elsewhere := func(ctx context.Context) *dns.Msg {
			if m := c.askServers(ctx, protocol, query); m != nil && len(m.Answer) > 0 {
				return m
			}
			return nil
		}
		return c.askSchedulers(ctx, lookup{name: name, kind: query.Question[0].Qtype}, query, elsewhere)
	case !c.mayBeJob(name) && !c.mayBeContainer(query.Question[0]):
		return c.askServers(ctx, protocol, query)
	case c.JobsFirst:
		return c.resolveJobFirst(ctx, protocol, query)
	}
	return c.resolveJobLast(ctx, protocol, query)
}

// usualConfig returns the DNS settings that the container would have without this resolver.
func (c *container) usualConfig() *dns.ClientConfig { return readConfig(c.Usual) }

// usualServers returns the servers for names that aren't jobs, and the network namespace from which to query them.
//
// The machine's servers may be on loopback or IPv6-only, so a container with a gateway queries them from the machine's network.
// A tenant must not control where such queries go, so in that case, the servers come only from the machine's own resolv.conf.
func (c *container) usualServers() ([]string, *os.File) {
	if c.MachineServers && c.network != nil && c.gateway() != nil {
		return readConfig(resolvConf).Servers, nil
	}
	return c.usualConfig().Servers, c.network
}

// readConfig reads a resolv.conf. It's called for each query, because the machine's file can change.
func readConfig(path string) *dns.ClientConfig {
	config, err := dns.ClientConfigFromFile(path)
	if err != nil {
		config = &dns.ClientConfig{}
	}
	if len(config.Servers) == 0 {
		config.Servers = []string{"127.0.0.1"} // as in libc
	}
	return config
}

// attempt asks one server. It returns nil if there is no reply.
type attempt func(context.Context) *dns.Msg

func (c *container) askServers(ctx context.Context, protocol string, query *dns.Msg) *dns.Msg {
	var all []attempt
	var unrouted atomic.Int64
	servers, from := c.usualServers()
	borrowsNetwork := from != c.network
	if borrowsNetwork && !isLookup(query) { // the machine's servers may allow updates and zone transfers from loopback
		return new(dns.Msg).SetRcode(query, dns.RcodeRefused)
	}
	for _, server := range servers {
		address, err := netip.ParseAddr(server)
		isSelfOrNone := from != nil && (address == dockerAddress || address.IsUnspecified()) // internal containers have 0.0.0.0
		if err == nil && !isSelfOrNone {
			all = append(all, func(ctx context.Context) *dns.Msg {
				m, err := c.exchange(ctx, from, protocol, netip.AddrPortFrom(address, 53), query.Copy(), nil)
				if errors.Is(err, syscall.ENETUNREACH) {
					unrouted.Add(1)
				}
				return m
			})
		}
	}
	m := first(ctx, serverPatience, certain, all)
	// If the container has no route to any server, answer NXDOMAIN. Otherwise, musl wouldn't go on to try the short name.
	if c.network != nil && int(unrouted.Load()) == len(all) {
		return new(dns.Msg).SetRcode(query, dns.RcodeNameError)
	}
	if m != nil && borrowsNetwork {
		c.correctMachineName(m)
	}
	return m
}

type lookup struct {
	name string
	kind uint16
	// relative is set if the task has left out the team's domain.
	relative bool
	// watch is the value of the taskdns.Watch option. It's set only when asking for a job's roster.
	watch string
}

// askSchedulers returns the first good reply from the schedulers or the extra attempts. If none answers, it returns a cached reply or nil.
func (c *container) askSchedulers(ctx context.Context, l lookup, query *dns.Msg, others ...attempt) *dns.Msg {
	stale := c.stale.get(l)
	if stale != nil { // don't wait long if there's a cached reply
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, shortPatience)
		defer cancel()
	}
	m := first(ctx, schedulerPatience, exists, append(c.schedulers(l, query), others...))
	if stale != nil && (m == nil || !certain(m)) {
		return c.forTask(stale, query)
	}
	return m
}

// schedulers returns an attempt for each scheduler. Machines that have lost their master are asked only while no other has replied.
func (c *container) schedulers(l lookup, query *dns.Msg) (all []attempt) {
	current, former := readMasters(c.mastersFile).schedulersOf(&c.Record)
	var answered atomic.Bool
	for n, server := range slices.Concat(current, former) {
		all = append(all, func(ctx context.Context) *dns.Msg {
			if n >= len(current) && answered.Load() { // otherwise, each name that isn't a job would wait for a dead machine
				return nil
			}
			m := c.askScheduler(ctx, server, l)
			if m == nil {
				return nil
			}
			answered.Store(true)
			c.stale.note(l, m)
			if c.book != nil {
				c.book.note(m, server)
			}
			return c.forTask(m, query)
		})
	}
	return all
}

// askScheduler returns a scheduler's reply, or nil. If the reply is truncated, it first retries over TCP, because some networks drop
// UDP fragments. But a firewall may block TCP, so it then tries UDP with a larger size limit.
func (c *container) askScheduler(ctx context.Context, server netip.AddrPort, l lookup) *dns.Msg {
	over := func(protocol string, size uint16) attempt {
		return func(ctx context.Context) *dns.Msg { return c.askSigned(ctx, protocol, size, server, l) }
	}
	m := over("udp", taskdns.SmallDatagram)(ctx)
	if m == nil || whole(m) {
		return m
	}
	ctx, cancel := context.WithTimeout(ctx, longPatience)
	defer cancel()
	return cmp.Or(first(ctx, schedulerPatience, whole, []attempt{over("tcp", dns.MaxMsgSize), over("udp", taskdns.MaxDatagram)}), m)
}

// askSigned returns a scheduler's reply if it has the team's signature, or else nil.
func (c *container) askSigned(ctx context.Context, protocol string, size uint16, server netip.AddrPort, l lookup) *dns.Msg {
	from := c.network
	if c.trusts(server) {
		from = nil
	}
	query := new(dns.Msg).SetQuestion(l.name, l.kind).SetEdns0(size, false)
	if l.watch != "" {
		taskdns.Watch.Add(query, l.watch)
	} else {
		taskdns.Asker.Add(query, c.Task)
	}
	if c.book != nil {
		taskdns.Follow.Add(query, "")
	}
	if l.relative {
		taskdns.Relative.Add(query, "")
	}
	taskdns.Sign(query, c.Zone.Domain)
	key := taskdns.Keys(func(string) string { return c.Zone.Key })
	m, _ := c.exchange(ctx, from, protocol, server, query, key)
	if m == nil || taskdns.Signature(m) == nil { // reject unsigned replies, which exchange lets through
		return nil
	}
	return m
}

// forTask turns a scheduler's reply into the reply for the task.
func (c *container) forTask(m, query *dns.Msg) *dns.Msg {
	m.Extra = slices.DeleteFunc(m.Extra, func(r dns.RR) bool {
		return slices.Contains([]uint16{dns.TypeTSIG, dns.TypeOPT, dns.TypeNULL}, r.Header().Rrtype)
	})
	m.Answer = c.withoutMisleading(m.Answer)
	for _, r := range slices.Concat(m.Answer, m.Extra) {
		// In a single-machine cluster, the agent has a loopback address. A container with its own network must use its gateway instead.
		if a, ok := r.(*dns.A); ok && a.A.IsLoopback() && c.network != nil {
			if gateway := c.gateway(); gateway != nil {
				a.A = gateway
			}
		}
	}
	if query.IsEdns0() != nil {
		m.SetEdns0(dns.DefaultMsgSize, false)
	}
	return m
}

// exchange sends a query from the given network namespace, and returns the reply. The key is nil for an unsigned query.
func (c *container) exchange(ctx context.Context, from *os.File, protocol string, to netip.AddrPort, query *dns.Msg, key dns.TsigProvider) (*dns.Msg, error) {
	conn, err := c.dial(ctx, from, protocol, to)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // the reply has come, or won't
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	server := &dns.Conn{Conn: conn, TsigProvider: key, UDPSize: taskdns.MaxDatagram}
	if options := query.IsEdns0(); options != nil {
		server.UDPSize = max(server.UDPSize, options.UDPSize())
	}
	if err := server.WriteMsg(query); err != nil {
		return nil, err
	}
	for {
		m, err := server.ReadMsg()
		if err != nil {
			return nil, err
		}
		if m.Id == query.Id {
			return m, nil
		}
	}
}

func whole(m *dns.Msg) bool   { return !m.Truncated }
func exists(m *dns.Msg) bool  { return m.Rcode == dns.RcodeSuccess }
func certain(m *dns.Msg) bool { return exists(m) || m.Rcode == dns.RcodeNameError }

// first runs the attempts in order, and returns the first good reply, or else the first bad reply, or nil. It starts
// the next attempt whenever one fails, or hasn't finished within the given duration.
func first(ctx context.Context, patience time.Duration, good func(*dns.Msg) bool, attempts []attempt) (bad *dns.Msg) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	replies := make(chan *dns.Msg, len(attempts))
	for open := 0; open+len(attempts) > 0; {
		var next <-chan time.Time
		if len(attempts) > 0 {
			go func(ask attempt) { replies <- ask(ctx) }(attempts[0])
			attempts, open, next = attempts[1:], open+1, time.After(patience)
		}
		select {
		case m := <-replies:
			if open--; m != nil && good(m) {
				return m
			} else if bad == nil {
				bad = m
			}
		case <-next:
		}
	}
	return bad
}
