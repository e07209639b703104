package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

func TestRefusalsOfAnOlderSchedulerSayToUpgrade(t *testing.T) {
	t.Parallel()
	for text, isOlder := range map[string]bool{
		`invalid job: json: unknown field "survive_oom"`:          true,
		`conflict: job "web" doesn't autoscale; change its count`: true,
		"404 page not found":   true,
		`job "web": not found`: false,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, text, http.StatusBadRequest)
		}))
		t.Cleanup(server.Close)
		login, err := leader.New(leader.Config{Masters: []string{server.URL}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { login.Close() })
		client, _ := NewClient(login, []string{server.URL}, "")
		err = client.Post(t.Context(), "/v1/jobs", nil, nil)
		if !leader.IsStatus(err, http.StatusBadRequest) || strings.Contains(err.Error(), "upgrade the job schedulers") != isOlder {
			t.Errorf("%s: got %v", text, err)
		}
	}
}
