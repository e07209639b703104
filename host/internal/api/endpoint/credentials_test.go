package endpoint

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

func TestRevokedCredentialsEndRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		revoked := time.Now().Add(time.Hour)
		who := auth.Principal{Name: "a", Revoked: func(context.Context) bool { return time.Now().After(revoked) }}
		ticket, err := admit.New(admit.Defaults()).Admit(t.Context(), admit.Streams, who.Name, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer watchCredentials(ticket, who)()
		<-ticket.Context().Done()
		if late := time.Since(revoked); late < 0 || late > recheck+watchAfter {
			t.Errorf("the request ends %v after its credentials", late)
		}
	})
}
