package marathon

import (
	"context"
	"testing"
)

// A client that is hung up on can block its handler for a while. Its events must not stay in memory until then.
func TestSlowClientsKeepNoEvents(t *testing.T) {
	t.Parallel()
	ctx, end := context.WithCancel(t.Context())
	defer end()
	s, slow := &server{}, &stream{requests: make(chan event, backlog), end: end}
	s.streams.Store(slow, nil)
	for range backlog + 2 {
		s.broadcast("api_post_event", object{})
	}
	if ctx.Err() == nil || len(slow.requests) > 0 {
		t.Errorf("the stream has %d events, and the error %v", len(slow.requests), ctx.Err())
	}
}
