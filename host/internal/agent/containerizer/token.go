package containerizer

import (
	"context"
	"time"
)

// TokenSource makes one attempt to get an identity token from the master. A refusal has the code
// sdk.FailedPrecondition; retry after other errors. It must be safe for concurrent use.
type TokenSource func(ctx context.Context, r TokenRequest) (Token, error)

// TokenRequest says who needs an identity token. If Task is empty, the token is for Executor.
type TokenRequest struct{ Framework, Task, Executor, Audience string }

// Token is an identity token.
type Token struct {
	// JWT is a secret. Never put it in a log or a checkpoint.
	JWT string
	// Renew is when to get the next token.
	Renew time.Time
}
