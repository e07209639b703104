package endpoint

import (
	"context"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// AwaitAudit waits until the audit log has room for more calls of a principal. Call it before a call is authorized, so that the decision
// doesn't go stale. audit may be nil. The error is an *Error, or ctx's.
func AwaitAudit(ctx context.Context, audit *auth.Auditor, who auth.Principal) error {
	if audit == nil {
		return nil
	}
	switch delay := audit.Delay(who); {
	case delay == 0:
		return nil
	case delay > maxWait:
		return Unavailable(delay, "Principal '%s' makes calls faster than the audit log can record them; make fewer at a time", who.Name)
	default:
		return backoff.Sleep(ctx, delay)
	}
}
