package remoteauth

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// closed reports whether a channel is closed.
func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestOutageAfterTheLoginsHaveChanged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		changed, down := make(chan struct{}), make(chan struct{})
		revision := func() string { return fmt.Sprint(closed(changed)) }
		c := checkerThatKnewAlice(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("known") == "false" {
				<-changed
			} else if r.URL.Path == LoginsPath {
				<-down
			}
			switch {
			case closed(down):
				w.WriteHeader(http.StatusBadGateway)
			case r.URL.Path == LoginsPath:
				_, _ = io.WriteString(w, revision())
			default:
				_, _ = fmt.Fprintf(w, `{"principal": %q, "logins": %q}`, r.Header.Get("Authorization"), revision())
			}
		})
		identify := func(name string, want error) {
			t.Helper()
			if _, err := c.Identify(t.Context(), "client:1", name); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", name, err, want)
			}
		}
		identify("removed", nil)
		close(changed)
		synctest.Wait()
		identify("active", nil)
		close(down)
		time.Sleep(time.Minute)
		identify("removed", errUnavailable)
		identify("active", nil)
		time.Sleep(outageTime + time.Minute) // the watch must end, or synctest fails
	})
}
