package endpoint

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

func TestOnlyLongResponsesTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := &Pacer{long: make(chan struct{}, 1)}
		write := func(size int, wait time.Duration) (done func()) {
			t.Helper()
			w := p.Pace(httptest.NewRecorder(), auth.Principal{})
			w.Begin()
			began := time.Now()
			if _, _ = w.Write(make([]byte, size)); time.Since(began) != wait {
				t.Errorf("waited for %s, not %s", time.Since(began), wait)
			}
			return w.End
		}
		stuck := write(unpaced, 0)
		write(100, 0)()
		write(unpaced, maxTurnWait)()
		stuck()
		write(unpaced, 0)()
	})
}

// blocked is a response whose Flush waits until the channel is closed.
type blocked struct {
	http.ResponseWriter

	reads chan struct{}
}

func (b blocked) Flush() { <-b.reads }

func TestResponseHasNoTurnWhileItWaitsForItsClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, who, reads := &Pacer{long: make(chan struct{}, 1)}, auth.Principal{Name: "web"}, make(chan struct{})
		defer close(reads)
		first, began := p.Pace(blocked{httptest.NewRecorder(), reads}, who), time.Now()
		first.Begin()
		go func() { _ = http.NewResponseController(first).Flush() }()
		second := p.Pace(httptest.NewRecorder(), who)
		defer second.End()
		if second.Begin(); time.Since(began) > 0 {
			t.Errorf("the next response waited for %s", time.Since(began))
		}
	})
}

// A record's length comes first, so it's created once before anything is written.
func TestMeasuringTakesTurns(t *testing.T) {
	t.Parallel()
	agents := slices.Repeat([]proto.Message{&mesos.AgentInfo{Hostname: new(strings.Repeat("x", pieceSize))}}, 10)
	part := Part{Name: "get_agents", Lists: []List{{Name: "recovered_agents", Each: slices.Values(agents)}}}
	for _, media := range []Media{JSON, Protobuf} {
		turns, head := 0, &operator.Response{Type: operator.Response_GET_AGENTS.Enum()}
		if _, _, err := part.measure(media, head, func() error { return nil }, func(int) { turns++ }); err != nil || turns < len(agents) {
			t.Errorf("%s: %d turns, %v", media, turns, err)
		}
	}
}
