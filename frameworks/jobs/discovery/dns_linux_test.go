package discovery

import (
	"net"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"
)

// Answers to addresses that don't exist fill the socket's buffer, and writes then block.
func TestAnswersDoNotPileUpWhileWritesBlock(t *testing.T) { //nolint:paralleltest // it counts goroutines
	packets, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	defer running.Wait()
	defer packets.Close()
	running.Go(func() { _ = (&DNS{Domain: "mezzo."}).Serve(nil, packets) })
	client, err := dns.Dial("udp", packets.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	socket, _ := packets.SyscallConn()
	before := runtime.NumGoroutine()
	queries := []*dns.Msg{new(dns.Msg).SetQuestion("mezzo.", dns.TypeA), {}} // the library answers the second one itself
	// Other writes wait until this one returns.
	_ = socket.Write(func(fd uintptr) bool {
		const batch = 32 // this many fit into the kernel's buffer
		for range 8 * maxUnsent / batch {
			for n := range batch {
				_ = client.WriteMsg(queries[n%2])
			}
			for unread := 1; unread > 0; runtime.Gosched() {
				unread, _ = unix.IoctlGetInt(int(fd), unix.SIOCINQ)
			}
		}
		if waiting := runtime.NumGoroutine() - before; waiting < maxUnsent/2 || waiting > 2*maxUnsent {
			t.Errorf("%d answers are waiting; want about %d", waiting, maxUnsent)
		}
		return true
	})

	for runtime.NumGoroutine() > before {
		runtime.Gosched()
	}
	if _, _, err := (&dns.Client{Timeout: time.Minute}).Exchange(queries[0], packets.LocalAddr().String()); err != nil {
		t.Errorf("no answer once writes work again: %v", err)
	}
}
