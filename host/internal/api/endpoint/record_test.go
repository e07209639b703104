package endpoint

import (
	"bytes"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

func TestLargeRecord(t *testing.T) {
	t.Parallel()
	agent := &mesos.AgentInfo{Hostname: new(strings.Repeat("x", 100<<10))}
	for _, n := range []int{1, 50} { // the second is too long to keep
		agents := slices.Repeat([]proto.Message{agent}, n)
		part := Part{Name: "subscribed", Doubles: []Double{{"heartbeat_interval_seconds", 15}}, Parts: []Part{{
			Name: "get_state", Parts: []Part{{Name: "get_agents", Lists: []List{{Name: "recovered_agents", Each: slices.Values(agents)}}}},
		}}}
		for _, media := range []Media{JSON, Protobuf} {
			w, got := httptest.NewRecorder(), &operator.Event{}
			if err := LargeRecord(w, media, &operator.Event{Type: operator.Event_SUBSCRIBED.Enum()}, part, func() error { return nil }); err != nil {
				t.Fatal(err)
			}
			length, body, _ := bytes.Cut(w.Body.Bytes(), []byte("\n"))
			err := decode(media, body, got, maxFloats)
			if s := got.GetSubscribed(); err != nil || string(length) != strconv.Itoa(len(body)) ||
				s.GetHeartbeatIntervalSeconds() != 15 || len(s.GetGetState().GetGetAgents().GetRecoveredAgents()) != n {
				t.Errorf("%d agents in %s: length %s of %d, %v", n, media, length, len(body), err)
			}
		}
	}
}
