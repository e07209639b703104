package bootstrap

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
)

// Recognize asks a master to describe its cluster. It fails unless the master accepts the certificate of the agent in
// workDir. It needs no token, and changes nothing.
func Recognize(ctx context.Context, workDir, master string) (Joined, error) {
	cas, err := tlsconfig.ReadCAs(AgentCAFile(workDir))
	if err != nil {
		return Joined{}, fmt.Errorf("read the cluster's CA: %w", err)
	}
	if err := greet(ctx, master, cas); err != nil {
		return Joined{}, err
	}
	if _, err := (&join.Agent{Store: store(workDir), Enrolled: true}).Try(ctx, master); err != nil {
		return Joined{}, fmt.Errorf("the master at %s doesn't accept this machine: %w", master, err)
	}
	var cluster join.Cluster
	if _, err := newSession(nil, cas).call(ctx, http.MethodGet, master, join.ClusterPath, nil, &cluster); err != nil { //nolint:bodyclose // call does
		return Joined{}, fmt.Errorf("ask the master at %s about its cluster: %w", master, err)
	}
	return joinedTo(cluster, "")
}

// greet checks that a master is reachable and that its certificate comes from one of the given CAs.
func greet(ctx context.Context, master string, cas []*x509.Certificate) error {
	dialer := tls.Dialer{
		NetDialer: &net.Dialer{Timeout: dialTimeout},
		Config:    &tls.Config{RootCAs: certificate.SignedBy(cas).CAs(), MinVersion: tls.VersionTLS12},
	}
	conn, err := dialer.DialContext(ctx, "tcp", master)
	if errors.As(err, &x509.UnknownAuthorityError{}) {
		return fmt.Errorf("the master at %s belongs to another cluster, which isn't from a backup of this machine's", master)
	}
	if err != nil {
		return fmt.Errorf("connect to the master at %s: %w", master, err)
	}
	return conn.Close()
}

// Serves reports whether a GET of the given path returns status 200, following a redirect to the leader. It returns
// false if the agent in workDir doesn't trust the master.
func Serves(ctx context.Context, workDir, master, path string) bool {
	cas, _ := tlsconfig.ReadCAs(AgentCAFile(workDir)) // on error, no master is trusted
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+master+path, nil)
	if err != nil {
		return false
	}
	resp, err := newSession(nil, cas).client.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}
