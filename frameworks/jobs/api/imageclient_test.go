package api

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/random"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// flakyScheduler aborts the second transfer. After an upload arrives, its next three responses say that the upload is still being copied.
type flakyScheduler struct {
	sync.Mutex

	transfers    int
	largestOffer int64
	// offersLeft maps each upload that has arrived to the number of requests left until it counts as stored.
	offersLeft map[string]int
}

func (s *flakyScheduler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.Lock()
	defer s.Unlock()
	var offer job.UploadOffer
	body := bufio.NewReader(r.Body)
	line, _ := body.ReadBytes('\n')
	_ = json.Unmarshal(line, &offer)
	s.largestOffer = max(s.largestOffer, offer.Size)
	if r.Method == http.MethodPut {
		if s.transfers++; s.transfers == 2 {
			panic(http.ErrAbortHandler)
		}
		if size, _ := io.Copy(io.Discard, body); size == offer.Size {
			s.offersLeft[r.URL.Path] = 3
		}
	}
	left, arrived := s.offersLeft[r.URL.Path]
	if left > 0 {
		s.offersLeft[r.URL.Path]--
	}
	_ = json.NewEncoder(w).Encode(job.UploadReceipt{Stored: arrived && left == 0, Copying: left > 0})
}

func TestPushResumesAndWaitsForCopies(t *testing.T) {
	t.Parallel()
	s := &flakyScheduler{offersLeft: map[string]int{}}
	server := httptest.NewServer(s)
	defer server.Close()
	login, err := leader.New(leader.Config{Masters: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer login.Close()
	client, _ := NewClient(login, []string{server.URL}, "")
	image, _ := random.Image(1000, 3)
	sent, err := client.PushImage(t.Context(), Push{Name: "web", Image: image})
	if err != nil || s.transfers != 6 || sent != s.largestOffer {
		t.Errorf("got %v after %d transfers of %d bytes, with room for %d; want 6 transfers", err, s.transfers, sent, s.largestOffer)
	}
	for path, left := range s.offersLeft {
		if left > 0 {
			t.Errorf("%s is still being copied", path)
		}
	}
	if sent, err := client.PushImage(t.Context(), Push{Name: "web", Image: image}); sent != 0 || err != nil {
		t.Errorf("the second push has sent %d bytes: %v", sent, err)
	}
}
