package command

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/empty"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

func TestEarlierImagesAreOfferedAgain(t *testing.T) {
	t.Parallel()
	var offered []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var offer job.UploadOffer
		_ = json.NewDecoder(r.Body).Decode(&offer)
		offered = append(offered, offer.Image)
		_ = json.NewEncoder(w).Encode(job.UploadReceipt{Stored: true})
	}))
	defer server.Close()
	login, err := leader.New(leader.Config{Masters: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer login.Close()
	var builds imageBuilds
	builds.client, _ = api.NewClient(login, []string{server.URL}, "")
	for _, name := range []string{"a", "b", "c"} {
		builds.pushes = append(builds.pushes, api.Push{Name: name, Image: empty.Image})
	}
	err = builds.send(t.Context())
	server.Close() // Close waits for the handlers to finish
	if got := slices.Compact(offered); err != nil || !slices.Equal(got, []string{"a", "b", "c", "b", "a"}) {
		t.Errorf("got %v after the offers %v", err, got)
	}
}
