package events

import (
	"context"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// DropIfBehind calls Feed.Keep.
func DropIfBehind[S any, C feed.Change](ctx context.Context, _ http.ResponseWriter, who auth.Principal, _ any, f *feed.Feed[S, C]) (stop func()) {
	return f.Keep(ctx, who.Name)
}
