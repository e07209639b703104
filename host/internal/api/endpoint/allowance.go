package endpoint

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"runtime"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// Allowance gives every principal the same amount of something, such as memory, so that nobody can use up what others
// need. Clients without a name share one amount. It is safe for concurrent use.
type Allowance struct {
	each   int64
	shares *auth.Shares
}

// NewAllowance returns an Allowance that gives each principal the given amount.
func NewAllowance(each int64) *Allowance { return &Allowance{each, auth.NewShares(each)} }

// maxWait is how long a call waits for earlier calls of its principal.
const maxWait = 10 * time.Second

// Take takes n from a principal's allowance. If too little is left, it waits for up to maxWait. release gives the
// amount back, and may be called more than once. The error is an *Error, or ctx's.
func (a *Allowance) Take(ctx context.Context, who auth.Principal, n int64) (release func(), err error) {
	if n > a.each {
		return nil, Errorf(http.StatusRequestEntityTooLarge, "The request needs more than %d bytes of memory, the limit for each client", a.each)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if release := a.shares.TryTake(who, n); release != nil { // saves a timer
		return release, nil
	}
	// Go frees stopped timers late. If the timer referred to ctx, it would keep the request's connection in memory until then.
	short, cancel := context.WithTimeout(context.Background(), maxWait)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	if release, err = a.shares.Take(short, who, n); err == nil {
		return release, nil
	}
	return nil, cmp.Or[error](ctx.Err(), Unavailable(maxWait, "Too many other requests of the same principal are in progress"))
}

// Admit takes 1, like Take. Callers without a name are always admitted, because they would all share one allowance.
func (a *Allowance) Admit(ctx context.Context, who auth.Principal) (release func(), err error) {
	return a.admit(ctx, who, 1)
}

func (a *Allowance) admit(ctx context.Context, who auth.Principal, n int64) (release func(), err error) {
	if who.Name == "" {
		return func() {}, nil
	}
	return a.Take(ctx, who, n)
}

// Pace lets a principal's goroutines continue one at a time, and yields to all other goroutines before each. Otherwise, every step of a
// launch would wait for hundreds of requests that each take a millisecond. The Allowance must have a limit of 1. Callers without a name
// don't wait. The error is that of Take.
func (a *Allowance) Pace(ctx context.Context, who auth.Principal) error {
	if who.Name == "" {
		return nil
	}
	leave, err := a.Take(ctx, who, 1)
	if err != nil {
		return err
	}
	defer leave()
	runtime.Gosched() // meanwhile, the principal's other requests leave Go's run queue and block in Take
	return nil
}

// PaceReads returns a reader that calls Pace before each read from r. It's for the contents of a long response.
func (a *Allowance) PaceReads(r io.Reader, who auth.Principal) io.Reader {
	return pacedReader{r, a, who}
}

type pacedReader struct {
	from  io.Reader
	turns *Allowance
	who   auth.Principal
}

// Read implements io.Reader.
func (r pacedReader) Read(p []byte) (int, error) {
	// Don't use the request's context. It ends when the client shuts down its side of the connection, but the client can still read.
	_ = r.turns.Pace(context.Background(), r.who) // it's too late for an error response
	return r.from.Read(p)
}

// MaxDecoding returns how many of a principal's requests may decode stored tasks at a time.
func MaxDecoding() int { return min(max(1, runtime.GOMAXPROCS(0)/2), 4) }
