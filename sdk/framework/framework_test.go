package framework

import (
	"context"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

func TestOnlySoManyMessagesWait(t *testing.T) {
	t.Parallel()
	f, got := New(nil, Config{}), map[scheduler.Event_Type]int{}
	f.handlers.Event = func(e *scheduler.Event) { got[e.GetType()]++ }
	ended, end := context.WithCancel(t.Context())
	end()
	message := &scheduler.Event{Type: scheduler.Event_MESSAGE.Enum(), Message: &scheduler.Event_Message{Data: make([]byte, 1<<20)}}
	for round := 1; round <= 2; round++ { // there is room again after the handler has caught up
		for range 100 {
			f.enqueue(message)
			f.enqueue(&scheduler.Event{Type: scheduler.Event_FAILURE.Enum()})
		}
		f.dispatch(t.Context(), ended)
		if got[scheduler.Event_MESSAGE] != 16*round || got[scheduler.Event_FAILURE] != 100*round {
			t.Errorf("round %d: the handler got %v", round, got)
		}
	}
}
