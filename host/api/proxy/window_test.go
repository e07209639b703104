package proxy_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/access"
	"github.com/mezzo-cluster/mezzo/host/api/endpoint"
)

// Go's server widens the tunnel's window twice for data that a handler reads after its client has hung up.
func TestAbandonedUploadsDontEndOtherRequests(t *testing.T) {
	r := newRig(t, func(w http.ResponseWriter, q *http.Request, who access.Principal) error {
		_ = http.NewResponseController(w).Flush()
		if who.Name == "mallory" {
			<-q.Context().Done()
		}
		_, _ = io.Copy(io.Discard, q.Body)
		return nil
	})
	begin := func(name string) (*io.PipeWriter, io.ReadCloser) {
		from, to := io.Pipe()
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "/api/v1", from)
		req.Header.Set("Content-Type", endpoint.TypeRecordIO)
		resp, err := r.Do(access.Principal{Name: name}, "S0", req)
		if err != nil {
			t.Fatal(err)
		}
		return to, resp.Body
	}
	input, output := begin("alice")
	defer output.Close()
	data := make([]byte, endpoint.TunnelWindow)
	for range 1 << 31 / endpoint.TunnelWindow {
		upload, response := begin("mallory")
		_, _ = upload.Write(data)
		_, _ = upload.Write(nil) // returns when the data has been sent
		_ = response.Close()
	}
	_ = input.Close()
	if _, err := io.ReadAll(output); err != nil {
		t.Errorf("alice's request: %v", err)
	}
}
