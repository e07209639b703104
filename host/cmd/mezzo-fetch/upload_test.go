package main

import (
	"context"
	"encoding/pem"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher/download"
	"github.com/mezzo-cluster/mezzo/internal/container/uploaduri"
)

var errCutOff = errors.New("the task's network has no route")

// cutOff is the download.Access of a task that can't reach any server.
type cutOff struct{ download.Machine }

func (cutOff) Dial(context.Context, string, string) (net.Conn, error) { return nil, errCutOff }

// A task can name any server as a scheduler. So the fetcher uses the machine's network only for a server that has a
// certificate from the cluster's CA.
func TestUploadsLeaveTheTasksNetworkOnlyForTheCluster(t *testing.T) {
	t.Parallel()
	answer := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	plain, secure := httptest.NewServer(answer), httptest.NewTLSServer(answer)
	defer plain.Close()
	defer secure.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	for name, c := range map[string]struct {
		server string
		ca     []byte
		want   error
	}{
		"the cluster's": {secure.URL, ca, nil},
		"another CA's":  {secure.URL, nil, errCutOff},
		"without TLS":   {plain.URL, ca, errCutOff},
	} {
		transport := uploadTransport(c.ca, cutOff{}, true).(uploaduri.Transport)
		body, _, err := uploaduri.Link{Team: "web", Digest: "sha256:0"}.Open(t.Context(), transport.Schedulers, c.server)
		if !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
		if err == nil {
			_ = body.Close()
		}
	}
}
