package bootstrap

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// maxSkew is how far a machine's clock may be from the master's.
	maxSkew = 5 * time.Minute
	// dialTimeout is the timeout for connecting to one master, and requestTimeout is the timeout for its answer.
	dialTimeout, requestTimeout = 3 * time.Second, 30 * time.Second
	// busyTime is how long a machine retries while the masters are busy or have no leader.
	busyTime = time.Minute
	// maxAnswer is the maximum length of a master's answer, in bytes.
	maxAnswer = 1 << 20
)

var errNoEnrollment = errors.New("the master doesn't enroll machines: it needs a tls block and join_key_file")

// ErrUnreachable means that a connection to a master couldn't be established.
var ErrUnreachable = errors.New("it's unreachable")

// busyError is a temporary error from a master, so the request is worth retrying.
type busyError struct{ error }

// refusedError is a refusal that isn't worth retrying.
type refusedError struct{ error }

type session struct {
	masters []string
	client  *http.Client
}

// newSession returns a session that trusts a master only if its certificate comes from one of the given CAs.
func newSession(masters []string, cas []*x509.Certificate) *session {
	return &session{masters, newClient(&tls.Config{RootCAs: certificate.SignedBy(cas).CAs(), MinVersion: tls.VersionTLS12})}
}

func newClient(conf *tls.Config) *http.Client {
	return &http.Client{
		Timeout:   requestTimeout,
		Transport: &http.Transport{DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext, DisableKeepAlives: true, TLSClientConfig: conf},
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			const most = 5
			if !conf.InsecureSkipVerify && next.URL.Scheme == "https" && len(via) < most { // a follower redirects to the leader
				return nil
			}
			return http.ErrUseLastResponse
		},
	}
}

// discover gets the cluster's CA from one of the token's masters, and returns a session that trusts only this CA.
func discover(ctx context.Context, t *Token) (verified *session, err error) {
	unverified := &session{t.Masters, newClient(&tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12})} //nolint:gosec // nothing secret is sent
	err = unverified.each(ctx, func(master string) error {
		var cluster join.Cluster
		resp, err := unverified.call(ctx, http.MethodGet, master, join.ClusterPath, nil, &cluster)
		if refused, ok := errors.AsType[refusedError](err); ok {
			return refused.error // a refusal from an unverified server isn't final, so return a plain error and try the next master
		}
		if err != nil {
			return err
		}
		ca, err := verify(resp, cluster, t.Fingerprint)
		if err != nil {
			return err
		}
		others := slices.DeleteFunc(cluster.Masters, func(other string) bool { return other == master })
		verified = newSession(append([]string{master}, others...), []*x509.Certificate{ca})
		return checkClock(timeOf(resp), master)
	})
	return verified, err
}

// verify finds the CA with the given fingerprint, and checks that this CA signed the responding master's certificate. It ignores
// validity dates, so that the caller can report a wrong clock instead of a certificate error. Later connections do check the dates.
func verify(resp *http.Response, cluster join.Cluster, fingerprint string) (*x509.Certificate, error) {
	cas, _ := x509.ParseCertificates(cluster.CAs) // on error, no CA matches
	i := slices.IndexFunc(cas, func(ca *x509.Certificate) bool { return clusterca.Matches(ca, fingerprint) })
	if i < 0 {
		return nil, errors.New("its CA isn't the one in the token, so the token is for another cluster, or for an earlier one at this address: " +
			"create a token there with `mezzo cluster token`")
	}
	shown := resp.TLS.PeerCertificates
	options := x509.VerifyOptions{
		DNSName: resp.Request.URL.Hostname(), CurrentTime: shown[0].NotAfter,
		Roots: certificate.SignedBy(cas[i : i+1]).CAs(), Intermediates: certificate.SignedBy(shown[1:]).CAs(),
	}
	if _, err := shown[0].Verify(options); err != nil {
		return nil, fmt.Errorf("its certificate isn't valid for the CA in the token (%w): check that no proxy is in between", err)
	}
	return cas[i], nil
}

func checkClock(theirs time.Time, master string) error {
	skew, direction := time.Since(theirs), "ahead of"
	if skew < 0 {
		direction = "behind"
	}
	if skew.Abs() <= maxSkew {
		return nil
	}
	return refusedError{fmt.Errorf("this machine's clock is %s %s that of the master at %s: synchronize both, as with `timedatectl set-ntp true`, and try again",
		skew.Abs().Round(time.Second), direction, master)}
}

// post sends a request to the leader. The request must be safe to repeat.
func (s *session) post(ctx context.Context, path string, request, answer any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	return s.each(ctx, func(master string) error {
		_, err := s.call(ctx, http.MethodPost, master, path, body, answer)
		return err
	})
}

// each tries one master after another, until one succeeds or refuses. If any master is busy, it retries for up to busyTime.
func (s *session) each(ctx context.Context, try func(master string) error) error {
	if len(s.masters) == 0 {
		return errors.New("no master is known")
	}
	pause := backoff.Backoff{First: 100 * time.Millisecond, Last: 2 * time.Second}
	for deadline := time.Now().Add(busyTime); ; {
		var errs []error
		for _, master := range s.masters {
			err := try(master)
			if err == nil || errors.As(err, &refusedError{}) {
				return err
			}
			errs = append(errs, fmt.Errorf("master %s: %w", master, err))
		}
		err, wait := errors.Join(errs...), pause.Next()
		if !errors.As(err, &busyError{}) || time.Now().After(deadline) || backoff.Sleep(ctx, wait+rand.N(wait)) != nil {
			return err
		}
	}
}

// call sends one request, and decodes the answer. The returned response's body is already closed.
func (s *session) call(ctx context.Context, method, master, path string, body []byte, answer any) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "https://"+master+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := s.client.Do(req)
	if err != nil {
		return nil, explain(err, req.URL.String())
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	switch {
	case err != nil:
		return nil, busyError{err}
	case resp.StatusCode == http.StatusOK:
		if json.Unmarshal(data, answer) != nil {
			return nil, errors.New("it isn't a master of Mezzo: create a new token with `mezzo cluster token`")
		}
		return resp, nil
	case resp.StatusCode == http.StatusNotFound:
		return nil, errNoEnrollment
	case resp.StatusCode == http.StatusForbidden:
		return nil, refusedError{fmt.Errorf("%.500s", bytes.TrimSpace(data))}
	case resp.StatusCode == http.StatusServiceUnavailable, resp.StatusCode == http.StatusTooManyRequests:
		return nil, busyError{fmt.Errorf("%.500s: check the masters with `mezzo status`, and try again", bytes.TrimSpace(data))}
	}
	return nil, fmt.Errorf("%s: %.500s", resp.Status, bytes.TrimSpace(data))
}

// explain adds advice to the error of a request that got no response.
func explain(err error, address string) error {
	failed, ok := errors.AsType[*url.Error](err)
	if !ok {
		return err
	}
	network, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return errNoEnrollment
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return failed.Err
	case failed.URL == address && network != nil && network.Op == "dial":
		return fmt.Errorf("%w (%w): check that it's running, and that no firewall blocks the port; if the masters have moved, create a new token", ErrUnreachable, network.Err)
	}
	return busyError{failed.Err} // the master dropped the connection, or redirected to a dead leader
}
