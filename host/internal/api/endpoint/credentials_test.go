package endpoint

import (
	"context"
	"net/http"
	"net/http/httptest"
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
		r, stop := whileValid(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil), who)
		defer stop()
		<-r.Context().Done()
		if late := time.Since(revoked); late < 0 || late > recheck {
			t.Errorf("the request ends %v after its credentials", late)
		}
	})
}

// withDeadline is a response that notes its write deadline.
type withDeadline struct {
	http.ResponseWriter

	deadline time.Time
}

func (w *withDeadline) SetWriteDeadline(t time.Time) error {
	w.deadline = t
	return nil
}

// A client that shuts down its side of the connection ends the request's context, but can go on reading a download.
func TestHalfClosedRequestsEndWithTheirCredentials(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, halfClose := context.WithCancel(t.Context())
		w, who := &withDeadline{}, auth.Principal{Name: "a", Expires: time.Now().Add(time.Minute)}
		_, stop := whileValid(w, httptest.NewRequestWithContext(ctx, "GET", "/", nil), who)
		halfClose()
		time.Sleep(time.Hour)
		stop()
		if want := who.Expires.Add(lastWords); !w.deadline.Equal(want) {
			t.Errorf("the write deadline is %v, want %v", w.deadline, want)
		}
	})
}
