package remoteauth

import (
	"errors"
	"io"
	"net/http"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func TestOnlyTheLeaderCanBeTooOldToAuthorize(t *testing.T) {
	oldFollower := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			http.Redirect(w, r, "//master1:5050/", http.StatusTemporaryRedirect)
			return
		}
		http.NotFound(w, r)
	}
	oldLeader := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" {
			http.NotFound(w, r)
		}
	}
	newLeader := func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "old" {
			_, _ = io.WriteString(w, `{"governs_jobs": true}`)
		}
	}
	q := Question{Action: authorizer.ViewJob}
	if answer, err := checkerThatKnewAlice(t, oldFollower, newLeader).Authorize(t.Context(), "old", q); err != nil || !answer.GovernsJobs {
		t.Errorf("with a new leader, got %+v and %v, want its answer", answer, err)
	}
	if _, err := checkerThatKnewAlice(t, oldFollower, oldLeader).Authorize(t.Context(), "old", q); !errors.Is(err, ErrNotSupported) {
		t.Errorf("with an old leader, got %v, want ErrNotSupported", err)
	}
}
