package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher/download"
	"github.com/mezzo-cluster/mezzo/internal/container/uploaduri"
)

// uploadTransport returns a transport for fetching jobs' uploads. The schedulers are part of the cluster, so it uses no proxy,
// and trusts the cluster's CA as well as the system's. Set ownNetwork if the given Access connects from the task's own network.
func uploadTransport(ca []byte, access download.Access, ownNetwork bool) http.RoundTripper {
	s := schedulers{usual: sync.OnceValue(func() *http.Transport {
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool()
		}
		return trusting(roots, ca, access)
	})}
	if ownNetwork {
		s.proven = trusting(x509.NewCertPool(), ca, download.Machine{})
	}
	return uploaduri.Transport{Schedulers: s}
}

func trusting(roots *x509.CertPool, ca []byte, access download.Access) *http.Transport {
	roots.AppendCertsFromPEM(ca)
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		return access.Dial(ctx, network, address)
	}
	return &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DialContext: dial}
}

// schedulers connects to the servers in an upload's URI. A task can choose the URI, so the servers aren't necessarily schedulers.
type schedulers struct {
	// usual returns the default transport. It's built lazily, so tasks without uploads don't pay for loading the system's CAs.
	usual func() *http.Transport
	// proven is the fallback for a scheduler that the task's network can't reach, such as one on loopback. It may be nil.
	// Because it connects from the machine's network, it only accepts servers that have a certificate from the cluster's CA.
	proven *http.Transport
}

// RoundTrip implements http.RoundTripper.
func (s schedulers) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := s.usual().RoundTrip(r)
	if err == nil || s.proven == nil || r.URL.Scheme != "https" {
		return response, err
	}
	if response, hidden := s.proven.RoundTrip(r); hidden == nil { // never return this error: it would reveal open ports to the task
		return response, nil
	}
	return nil, err
}
