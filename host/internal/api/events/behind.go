package events

import (
	"context"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// DropIfBehind breaks a response about the current state once that state is further out of date than the feed allows.
// Otherwise, a client that doesn't read could keep old states in memory forever. The feed may be nil. Call stop before the handler returns.
func DropIfBehind[S any, C feed.Change](ctx context.Context, w http.ResponseWriter, who auth.Principal, room *endpoint.Room,
	f *feed.Feed[S, C],
) (stop func()) {
	if f == nil {
		return func() {}
	}
	held, release, err := f.Hold(context.WithoutCancel(ctx), who.Name) // a client can end ctx and still keep its connection
	if err != nil {
		return func() {} // there is no state
	}
	room.Until(held)
	leave := endpoint.InterruptWrites(held, http.NewResponseController(w), feed.ErrSlow)
	return func() {
		leave()
		release()
	}
}
