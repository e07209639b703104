package containerizer

import (
	"context"
	"time"
)

// TokenSource asks the master for an identity token, once. A refusal has the code sdk.FailedPrecondition; after other errors, try
// again. It's called from several goroutines.
type TokenSource func(ctx context.Context, r TokenRequest) (Token, error)

// TokenRequest says who needs an identity token. If Task is empty, the token is for Executor.
type TokenRequest struct{ Framework, Task, Executor, Audience string }

// Token is an identity token.
type Token struct {
	// JWT is a secret. It belongs in no log and no checkpoint.
	JWT string
	// Renew is when to get the next token.
	Renew time.Time
}
