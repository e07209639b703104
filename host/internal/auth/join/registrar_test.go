package join

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// The test has no leader, so a request that gets as far as writing the revocation fails with status 503.
func TestOnlyEnrolledAgentsWriteARevocation(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, []byte(strings.Repeat("k", 64)), 0o600); err != nil {
		t.Fatal(err)
	}
	a, openErr := Open(Config{KeyFile: file, Lifetime: time.Hour})
	key, keyErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	der, requestErr := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	csr, parseErr := parseCSR(der)
	if err := errors.Join(openErr, keyErr, requestErr, parseErr); err != nil {
		t.Fatal(err)
	}
	documents, _ := replica.Open("")
	a.Follow(documents)
	for want, units := range map[int][]string{http.StatusForbidden: nil, http.StatusServiceUnavailable: {enrolledUnit}} {
		cert, err := a.issue(csr, "token", units...)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := json.Marshal(Departure{Certificate: cert, CSR: der})
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, LeavePath, bytes.NewReader(body))
		if err := (&Registrar{Authority: a}).Leave(w, r, auth.Anonymous); err != nil || w.Code != want {
			t.Errorf("units %q: got status %d, want %d: %s, %v", units, w.Code, want, w.Body, err)
		}
	}
}
