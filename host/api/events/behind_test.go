package events_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/access"
	"github.com/mezzo-cluster/mezzo/host/api/events"
	"github.com/mezzo-cluster/mezzo/host/api/feed"
)

type hugeChange struct{}

func (hugeChange) Size() int     { return feed.MaxBehind + 1 }
func (hugeChange) Owner() string { return "" }

// A client that stops reading loses its connection once the state has moved on.
func TestStalledReadIsDropped(t *testing.T) {
	t.Parallel()
	var f feed.Feed[int, hugeChange]
	f.Publish(new(1), nil)
	dropped := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(dropped)
		defer events.DropIfBehind(r.Context(), w, access.Anonymous, nil, &f)()
		for err := error(nil); err == nil; {
			_, err = w.Write(make([]byte, 1<<20))
		}
	}))
	defer server.Close()
	resp, err := server.Client().Get(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	f.Publish(new(2), []hugeChange{{}})
	select {
	case <-dropped:
	case <-time.After(time.Minute):
		t.Error("the response is still open")
	}
}
