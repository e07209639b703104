package join

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

const (
	// patience is the timeout for one master's answer.
	patience = 30 * time.Second
	// renewal is the longest time between renewals. It's short so that a certificate is always fresh, which lets an agent be
	// offline for nearly the certificate's whole lifetime. It also means that agents move to a new join key within a day.
	renewal = 24 * time.Hour
	// refusalCheck is the time between two calls of Agent.Refused.
	refusalCheck = 20 * time.Second
)

// Agent gets and renews an agent's certificate.
type Agent struct {
	Store Store
	// Token is the join token. If TokenFile is set, that file is read for each request instead, so the token can be replaced.
	Token, TokenFile string
	// Masters are the host:port addresses of the masters' HTTP APIs.
	Masters []string
	// Current is optional. If it's set, it returns the masters' current addresses, and Masters is ignored.
	Current func() []string
	// Enrolled is set if the agent got its first certificate from `mezzo cluster join`. Such an agent has no token.
	Enrolled bool
	Dial     func(ctx context.Context, network, address string) (net.Conn, error)
	// Refused is optional. It reports whether a certificate has kept the agent from connecting since the last call. Start then
	// renews early, which brings back an agent that was cut off during a rotation.
	Refused func() bool
}

// temporaryError is a failure that is worth retrying.
type temporaryError struct{ error }

func (e temporaryError) Unwrap() error { return e.error }

func (a *Agent) token() (*Token, error) {
	if a.Enrolled {
		return nil, errors.New("the agent is enrolled, but has no valid certificate in work_dir: " + joinAgain)
	}
	if a.TokenFile == "" {
		return parseToken(a.Token)
	}
	data, err := textfile.Read(a.TokenFile)
	if err != nil {
		return nil, fmt.Errorf("read join_token_file: %w", err)
	}
	t, err := parseToken(string(data))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", a.TokenFile, err)
	}
	return t, nil
}

// Check returns an error if the agent has neither a valid certificate nor a token to get one with. It contacts nobody.
func (a *Agent) Check() error {
	id, err := a.Store.load()
	if err != nil || id.cert != nil && time.Now().Before(renewableUntil(id.cert)) {
		return err
	}
	t, err := a.token()
	if err == nil {
		err = t.checkExpiry()
	}
	if err != nil && id.cert != nil {
		return fmt.Errorf("the certificate in %s has expired, and %w", a.Store.File, err)
	}
	return err
}

// Try asks a master whether it would issue a certificate, and changes nothing. It returns the master's time, if the master answered.
func (a *Agent) Try(ctx context.Context, master string) (time.Time, error) {
	id, req, err := a.prepare()
	if err != nil {
		return time.Time{}, err
	}
	req.DryRun = true
	return a.ask(ctx, master, id.cas, req, &response{})
}

// Start joins the cluster if necessary, and then renews the certificate in the background until ctx ends. A first join
// retries while masters are down, and fails if all of them refuse. An agent that has already joined doesn't wait for a
// master, because it may have tasks to supervise.
func (a *Agent) Start(ctx context.Context, log *slog.Logger) error {
	if a.Store.Exists() {
		if _, err := a.Store.load(); err != nil {
			return err
		}
		go a.keepRenewing(ctx, 0, log)
		return nil
	}
	for pause := (backoff.Backoff{First: 250 * time.Millisecond, Last: 10 * time.Second}); ; {
		cert, err := a.Obtain(ctx)
		if err == nil {
			log.Info("agent joined", "certificate", cert.Subject.CommonName, "expires", cert.NotAfter)
			go a.keepRenewing(ctx, untilRenewal(cert), log)
			return nil
		}
		if !errors.As(err, &temporaryError{}) {
			return fmt.Errorf("join the cluster: %w", err)
		}
		log.Warn("joining failed; trying again", "error", err)
		if err := backoff.Sleep(ctx, jitter(pause.Next())); err != nil {
			return err
		}
	}
}

func (a *Agent) keepRenewing(ctx context.Context, wait time.Duration, log *slog.Logger) {
	for a.awaitRenewal(ctx, jitter(wait)) == nil {
		cert, err := a.Obtain(ctx)
		for pause := (backoff.Backoff{First: time.Second, Last: 5 * time.Minute}); err != nil; cert, err = a.Obtain(ctx) {
			if ctx.Err() != nil {
				return
			}
			log.Warn("certificate renewal failed; trying again", "error", err)
			_ = backoff.Sleep(ctx, jitter(pause.Next())) // if ctx ends, so does the next try
		}
		log.Info("certificate renewed", "certificate", cert.Subject.CommonName, "expires", cert.NotAfter)
		wait = untilRenewal(cert)
	}
}

// awaitRenewal sleeps, but less long if the agent is refused.
func (a *Agent) awaitRenewal(ctx context.Context, wait time.Duration) error {
	for ; a.Refused != nil && wait > refusalCheck; wait -= refusalCheck {
		if err := backoff.Sleep(ctx, refusalCheck); err != nil || a.Refused() {
			return err
		}
	}
	return backoff.Sleep(ctx, wait)
}

func untilRenewal(cert *x509.Certificate) time.Duration {
	return min(max(time.Until(cert.NotAfter)/2, time.Second), renewal)
}

// jitter shortens a wait by up to half, so that machines that started together don't all ask at once.
func jitter(d time.Duration) time.Duration { return d - mathrand.N(d/2+1) }

// Obtain asks each master in turn for a certificate, and stores it. If any master fails temporarily, the error is temporary.
func (a *Agent) Obtain(ctx context.Context) (*x509.Certificate, error) {
	id, req, err := a.prepare()
	if err != nil {
		return nil, err
	}
	var errs []error
	masters := a.Masters
	if a.Current != nil {
		masters = a.Current()
	}
	for _, master := range masters {
		var resp response
		if _, err = a.ask(ctx, master, id.cas, req, &resp); err == nil {
			return a.Store.Save(id.key, resp.Certificate, resp.CAs)
		}
		errs = append(errs, fmt.Errorf("master %s: %w", master, err))
	}
	err = errors.Join(errs...)
	if a.Enrolled && slices.ContainsFunc(errs, func(err error) bool { return !errors.As(err, &temporaryError{}) }) {
		err = fmt.Errorf("%w: %s", err, joinAgain)
	}
	return nil, err
}

// prepare loads the agent's identity and builds a certificate request. An agent that has already joined still sends its token, in case
// the masters reject its certificate. Such an agent doesn't trust the CAs in an expired token, because they may have been retired.
func (a *Agent) prepare() (id identity, req request, err error) {
	if id, err = a.Store.load(); err != nil {
		return id, req, err
	}
	t, err := a.token()
	if id.cert != nil {
		req.Certificate = id.cert.Raw
	} else if err != nil {
		return id, req, err
	}
	if t != nil {
		if req.Token = t.Text; id.cert == nil || t.checkExpiry() == nil {
			for _, ca := range t.cas {
				id.cas.AddCert(ca)
			}
		}
	}
	req.CSR, err = x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, id.key)
	return id, req, err
}

// ask sends a request to a master, and returns the master's current time. The master's certificate must come from one of the given CAs.
func (a *Agent) ask(ctx context.Context, master string, cas *x509.CertPool, req request, into *response) (date time.Time, err error) {
	body, _ := json.Marshal(req) // can't fail: only strings and bytes
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+master+Path, bytes.NewReader(body))
	if err != nil {
		return date, err
	}
	post.Header.Set("Content-Type", "application/json")
	client := http.Client{Timeout: patience, Transport: &http.Transport{
		DialContext: a.Dial, DisableKeepAlives: true, TLSHandshakeTimeout: patience,
		TLSClientConfig: trustOrFollow(cas, post.URL.Hostname()),
	}}
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse } // never send the token elsewhere
	resp, err := client.Do(post)
	switch unknown := errors.As(err, &x509.UnknownAuthorityError{}); {
	case unknown && a.Enrolled:
		return date, errors.New("it belongs to another cluster, or the cluster's CA was replaced while this machine was off")
	case unknown:
		return date, errors.New("its certificate isn't from the CA in the join token: the token or the address is for another cluster")
	case errors.Is(err, http.ErrSchemeMismatch):
		return date, errors.New("it doesn't accept join tokens: it needs a tls block and join_key_file")
	case err != nil:
		return date, temporaryError{err}
	}
	defer resp.Body.Close()
	date, _ = http.ParseTime(resp.Header.Get("Date"))
	body, err = io.ReadAll(io.LimitReader(resp.Body, maxMessage))
	switch {
	case err != nil:
		return date, temporaryError{err}
	case resp.StatusCode == http.StatusOK:
		return date, json.Unmarshal(body, into)
	case resp.StatusCode == http.StatusNotFound:
		return date, errors.New("it doesn't accept join tokens: set join_key_file in its configuration")
	case resp.StatusCode == http.StatusForbidden:
		return date, fmt.Errorf("%.500s", bytes.TrimSpace(body))
	}
	return date, temporaryError{fmt.Errorf("%s: %.500s", resp.Status, bytes.TrimSpace(body))}
}
