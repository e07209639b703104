package endpoint

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

func TestRevokedCredentialsEndRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		revoked := time.Now().Add(time.Hour)
		who := auth.Principal{Name: "a", Revoked: func(context.Context) bool { return time.Now().After(revoked) }}
		ctx, stop := whileValid(t.Context(), who)
		defer stop()
		<-ctx.Done()
		if late := time.Since(revoked); late < 0 || late > recheck+watchAfter {
			t.Errorf("the request ends %v after its credentials", late)
		}
	})
}
