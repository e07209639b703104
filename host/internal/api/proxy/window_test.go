package proxy_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// Go's server widens the tunnel's window twice for data that a handler reads after its client has hung up. After 2 GiB of that, the
// window overflows, which ends everybody's requests.
func TestAbandonedUploadCantBeRead(t *testing.T) {
	read := make(chan int64, 1)
	r := newRig(t, func(w http.ResponseWriter, q *http.Request, _ auth.Principal) error {
		_ = http.NewResponseController(w).Flush()
		<-q.Context().Done()
		n, _ := io.Copy(io.Discard, q.Body)
		read <- n
		return nil
	})
	body, upload := io.Pipe()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "/api/v1", body)
	req.Header.Set("Content-Type", endpoint.TypeRecordIO)
	resp, err := r.Do(auth.Principal{Name: "mallory"}, "S0", req)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = upload.Write(make([]byte, endpoint.TunnelWindow))
	_, _ = upload.Write(nil) // returns when the data has been sent
	_ = resp.Body.Close()
	if n := <-read; n > 0 {
		t.Errorf("the handler read %d bytes after its client had hung up", n)
	}
}
