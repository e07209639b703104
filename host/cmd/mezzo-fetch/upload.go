package main

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/uploaduri"
)

// uploadTransport fetches jobs' uploads. It trusts the cluster's CA besides the machine's, and uses no proxy, because the schedulers are
// part of the cluster. Call it before confine, which may hide the CA's file.
func uploadTransport(caFile string) http.RoundTripper {
	ca, _ := os.ReadFile(caFile) // without it, the error says that the certificate's authority is unknown
	return uploaduri.Transport{Schedulers: lazyTransport(sync.OnceValue(func() *http.Transport {
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool()
		}
		roots.AppendCertsFromPEM(ca)
		return &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DialContext: (&net.Dialer{Timeout: 3 * time.Second}).DialContext}
	}))}
}

// lazyTransport spares tasks without uploads the time and memory for reading the machine's certificates.
type lazyTransport func() *http.Transport

// RoundTrip implements http.RoundTripper.
func (t lazyTransport) RoundTrip(r *http.Request) (*http.Response, error) { return t().RoundTrip(r) }
