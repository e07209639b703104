package link

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// counter is a master that counts its open connections.
type counter struct{ open atomic.Int64 }

func (c *counter) Connected(string, string, string, *linkv1.Hello) { c.open.Add(1) }
func (*counter) Queue(string, *linkv1.ToMaster) int                { return 0 }
func (*counter) Settle()                                           {}
func (c *counter) Gone(string)                                     { c.open.Add(-1) }

// idler is an agent that says nothing.
type idler struct{}

func (idler) Hello() *linkv1.Hello                             { return &linkv1.Hello{} }
func (idler) Welcomed(string, string, uint64, *linkv1.Welcome) {}
func (idler) Received(string, *linkv1.ToAgent)                 {}
func (idler) Gone(string)                                      {}

// cable loses what is written once it's cut.
type cable struct {
	io.Writer

	cut *atomic.Bool
}

func (c cable) Write(b []byte) (int, error) {
	if c.cut.Load() {
		return len(b), nil
	}
	return c.Writer.Write(b)
}

// inMemory returns a connection to a new leader.
func inMemory(t *testing.T, h Handler) net.Conn {
	s := NewServer(nil, 1, slog.New(slog.DiscardHandler))
	s.Lead(1, &linkv1.Welcome{}, h)
	t.Cleanup(s.Stop)
	near, far := net.Pipe()
	go s.accept(far)
	return near
}

func TestBothEndsNoticeSilence(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		atStart, later []string
		limit          time.Duration
	}{
		"one master":           {[]string{"a"}, []string{"a"}, patience},
		"two masters":          {[]string{"a", "b"}, []string{"a", "b"}, failoverPatience},
		"a master joins later": {[]string{"a"}, []string{"a", "b"}, failoverPatience},
	} {
		synctest.Test(t, func(t *testing.T) {
			var cut, ended atomic.Bool
			var m counter
			master := inMemory(t, &m)
			near, far := net.Pipe()
			go io.Copy(cable{master, &cut}, far)
			go io.Copy(cable{far, &cut}, master)
			go func() {
				dial := func(context.Context, string) (net.Conn, error) { return near, nil }
				c := NewClient(tc.atStart, dial, idler{}, nil)
				c.KnownMasters = func() []string {
					if cut.Load() {
						return tc.later
					}
					return tc.atStart
				}
				_, _ = c.connect(t.Context(), "a", false)
				ended.Store(true)
			}()
			if time.Sleep(time.Hour + time.Second); ended.Load() || m.open.Load() != 1 {
				t.Error("an idle connection has ended")
			}
			cut.Store(true)
			const early = 2 * time.Second // the last heartbeat came a second ago
			if time.Sleep(tc.limit - early); ended.Load() {
				t.Errorf("%s: the agent gave up before %s", name, tc.limit)
			}
			if time.Sleep(early); !ended.Load() {
				t.Errorf("%s: the agent still waits after %s", name, tc.limit)
			}
			if time.Sleep(patience - tc.limit); m.open.Load() != 0 {
				t.Error("the master still waits")
			}
		})
	}
}

func TestBadFramesEndTheConnection(t *testing.T) {
	t.Parallel()
	frame := func(m proto.Message) string {
		b, _ := appendMessage(nil, m)
		return string(b)
	}
	hello := frame(&linkv1.ToMaster{Body: &linkv1.ToMaster_Hello{Hello: &linkv1.Hello{Capabilities: linkv1.AgentCapabilities()}}})
	for sent, want := range map[string]string{
		frame(&linkv1.ToMaster{}):      "must be Hello",
		"\x00\x10\x00\x00":             "the limit is 16384",
		"\x09\x00\x00\x00":             "invalid frame",
		"\x01\x00\x00\x00":             "",
		hello + "\x00\xff\xff\xff":     "",
		hello + "\x00\x00\x00\x01\xff": "",
		hello + "\x02\x00\x00\x00":     "",
		hello + "\x02\x00\x00\x01\x00": "",
	} {
		synctest.Test(t, func(t *testing.T) {
			var m counter
			conn, began := inMemory(t, &m), time.Now()
			go io.WriteString(conn, preface+"\x00"+sent)
			got, _ := io.ReadAll(conn)
			if synctest.Wait(); !strings.Contains(string(got), want) || time.Since(began) > helloTimeout || m.open.Load() != 0 {
				t.Errorf("%q: got %q after %s, and %d connections are open", sent, got, time.Since(began), m.open.Load())
			}
		})
	}
}
