package link

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// deafMaster fails the test if it hears of an agent. A master that did could tell the agent to end its tasks.
type deafMaster struct {
	Handler

	t *testing.T
}

func (m deafMaster) Connected(string, string, string, *linkv1.Hello) {
	m.t.Error("the master has heard of the agent")
}
func (deafMaster) Gone(string) {}

func TestMasterRefusesAnAgentThatIsTooOld(t *testing.T) {
	t.Parallel()
	s := NewServer(nil, 10, slog.New(slog.DiscardHandler))
	defer s.Stop()
	s.Lead(1, &linkv1.Welcome{}, deafMaster{t: t})
	near, far := net.Pipe()
	defer near.Close()
	go s.accept(far)
	r := newReceiver(near)
	_, _ = r.take(len(greeting))
	hello := &linkv1.Hello{Version: "v0.2.0", Capabilities: []string{"executors", "ordered-groups", "image-users", "omitted-descriptions"}}
	go near.Write(append([]byte(preface+"\x00"), framesOf(&linkv1.ToMaster{Body: &linkv1.ToMaster_Hello{Hello: hello}})...))
	_, _, err := readFromMaster(r)
	if refusal := status.Convert(err); refusal.Code() != codes.Unimplemented ||
		!strings.Contains(refusal.Message(), "the agent runs v0.2.0") || !strings.Contains(refusal.Message(), "upgrade it to v0.3.0 first") {
		t.Errorf("got %v", err)
	}
}

// recordingMaster passes on each agent's Hello.
type recordingMaster struct {
	Handler

	hellos chan *linkv1.Hello
}

func (m recordingMaster) Connected(_, _, _ string, hello *linkv1.Hello) { m.hellos <- hello }
func (recordingMaster) Gone(string)                                     {}

// greetMaster lets today's agent greet a master that reports the given version.
func greetMaster(t *testing.T, version string) (*linkv1.Hello, *linkv1.Welcome, error) {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, m := NewServer(nil, 10, slog.New(slog.DiscardHandler)), recordingMaster{hellos: make(chan *linkv1.Hello, 1)}
	defer s.Stop()
	s.Lead(1, &linkv1.Welcome{Version: version}, m)
	go s.Serve(l)
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	context.AfterFunc(t.Context(), func() { conn.Close() })
	first, err := NewClient(nil, nil, idler{}, slog.New(slog.DiscardHandler)).greet(newReceiver(conn))
	if first.GetWelcome() == nil {
		t.Fatal(err)
	}
	return <-m.hellos, first.GetWelcome(), err
}

func TestAgentRefusesAMasterThatIsTooOld(t *testing.T) {
	t.Parallel()
	for version, refused := range map[string]bool{"v0.2.0": true, "v0.2.0-3-gabc1234": true, "v0.3.0-dev": false, "420ba1780": false} {
		_, _, err := greetMaster(t, version)
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "upgrade it to v0.3.0 first") {
			t.Errorf("%s: got %v", version, err)
		}
	}
}

func TestGreetingsHaveWhatTheLatestReleaseLooksFor(t *testing.T) {
	t.Parallel()
	hello, welcome, _ := greetMaster(t, "")
	sent := slices.Concat(hello.GetCapabilities(), welcome.GetCapabilities())
	if want := "executors ordered-groups omitted-descriptions cluster-images new-addresses tokens"; strings.Join(sent, " ") != want {
		t.Errorf("got %q, want %s", sent, want)
	}
}
