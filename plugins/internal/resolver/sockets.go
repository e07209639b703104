//go:build linux

package resolver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/miekg/dns"
	"golang.org/x/net/netutil"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
)

// dockerAddress is where Docker's resolver listens. Configurations for nginx and HAProxy often name it.
var dockerAddress = netip.AddrFrom4([4]byte{127, 0, 0, 11})

// sockets holds a DNS server's UDP and TCP sockets. The zero value has none.
type sockets struct {
	packets net.PacketConn
	streams net.Listener
}

func (s *sockets) listen(network *os.File, at netip.Addr) (err error) {
	address := netip.AddrPortFrom(at, 53).String()
	listen := func() error {
		var config net.ListenConfig
		config.SetMultipathTCP(false) // DNS clients don't use it, and it takes a second socket
		streams, err := config.Listen(context.Background(), "tcp4", address)
		if err != nil {
			return err
		}
		packets, err := config.ListenPacket(context.Background(), "udp4", address)
		if err != nil {
			return errors.Join(err, streams.Close())
		}
		s.streams, s.packets = streams, packets
		return nil
	}
	if network == nil {
		err = listen()
	} else {
		err = netns.Visit(network, listen)
	}
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w; does a DNS server listen on all addresses?", err)
	}
	return err
}

func (s *sockets) serve(h dns.Handler) {
	packets := &dns.Server{PacketConn: s.packets, UDPSize: dns.DefaultMsgSize, Handler: h}
	streams := &dns.Server{Listener: netutil.LimitListener(s.streams, maxConnections), Handler: h}
	go packets.ActivateAndServe() //nolint:errcheck // close ends it
	go streams.ActivateAndServe() //nolint:errcheck // close ends it
}

func (s *sockets) close() {
	if s.streams != nil {
		_, _ = s.streams.Close(), s.packets.Close()
	}
}

// serveDocker starts a DNS server at dockerAddress that answers on behalf of b's first container. It's idempotent. The caller holds b.mu.
func (b *addressBook) serveDocker() error {
	if b.docker.streams != nil {
		return nil
	}
	if err := b.docker.listen(b.asker.Load().network, dockerAddress); err != nil {
		return err
	}
	b.docker.serve(dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		if c := b.asker.Load(); c != nil {
			c.ServeDNS(w, query)
		}
	}))
	return nil
}
