package endpoint

import (
	"context"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// Room lets a response hold large objects in memory. Each is decoded and encoded as a whole, which can take ten times its size
// for as long as the client doesn't read. Use a Room on one goroutine. A nil Room has no limit.
type Room struct {
	turns   *Allowance
	who     auth.Principal
	w       http.ResponseWriter
	current context.Context //nolint:containedctx // see Until
	release func()
	err     error
}

// Room returns the Room of the response that is written to w. It takes 1 from the Allowance once it needs to, and keeps that
// until Leave, because the response's buffers stay large.
func (a *Allowance) Room(who auth.Principal, w http.ResponseWriter) *Room {
	return &Room{turns: a, who: who, w: w, current: context.Background()}
}

// Until sets a context that ends when the response's state is too old to keep in memory. Make then stops waiting.
func (r *Room) Until(ctx context.Context) {
	if r != nil {
		r.current = ctx
	}
}

// Make waits until an object of that size may be decoded. The error is that of Take; the response must then fail.
func (r *Room) Make(ctx context.Context, size int) error {
	if r == nil || size <= LargeObject {
		return nil
	}
	if r.release == nil && r.err == nil {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(r.current, cancel)()
		if r.release, r.err = r.turns.Admit(ctx, r.who); r.err != nil && r.current.Err() != nil {
			r.err = Unavailable(time.Second, "The state has changed too much while the request waited for others of the same principal")
		}
	}
	return r.err
}

// Leave ends the turn. It may be called more than once.
func (r *Room) Leave() {
	if r != nil && r.release != nil {
		r.release()
	}
}
