// Package uploaduri defines the URI that an agent uses to fetch a job's upload from the job schedulers, and a client
// for such URIs. The scheduler and mezzo-fetch use the package. It imports only the SDK.
package uploaduri

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	// Scheme is the scheme of upload URIs.
	Scheme = "mezzo-upload"
	// Path is the URL path under which a scheduler serves uploads. It's followed by TEAM/DIGEST.
	Path = "/uploads/"
	// stallTime is how long a scheduler may be silent before the next one is asked.
	stallTime = 15 * time.Second
)

// ErrMissing means that a scheduler has answered, and doesn't have the upload.
var ErrMissing = errors.New("it doesn't have the upload")

// Link holds an upload's location, and the credentials to read it.
type Link struct {
	Team, Digest string
	// Holder and Token are the user name and password for HTTP basic authentication.
	Holder, Token string
	// Schedulers has the URLs of the schedulers' APIs.
	Schedulers []string
}

// String returns the URI. The token goes in the URI's password field, which the fetcher keeps out of logs and errors.
func (l Link) String() string {
	u := url.URL{
		Scheme: Scheme, User: url.UserPassword(l.Holder, l.Token), Host: "schedulers", Path: "/" + l.Team + "/" + l.Digest,
		RawQuery: url.Values{"from": l.Schedulers}.Encode(),
	}
	return u.String()
}

func parse(u *url.URL) (l Link, _ error) {
	l.Team, l.Digest, _ = strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	l.Holder, l.Schedulers = u.User.Username(), u.Query()["from"]
	if l.Token, _ = u.User.Password(); l.Digest == "" || len(l.Schedulers) == 0 {
		return l, errors.New("it names no upload, or no scheduler")
	}
	return l, nil
}

// Request builds an HTTP request for the upload, addressed to the given scheduler.
func (l Link) Request(ctx context.Context, method, scheduler string) (*http.Request, error) {
	api, err := url.Parse(scheduler)
	if err != nil {
		return nil, err
	}
	u := url.URL{Scheme: api.Scheme, Host: api.Host}
	r, err := http.NewRequestWithContext(ctx, method, u.String()+Path+url.PathEscape(l.Team)+"/"+url.PathEscape(l.Digest), nil)
	if err != nil {
		return nil, err
	}
	r.SetBasicAuth(l.Holder, l.Token)
	return r, nil
}

// Refusal returns nil if a scheduler's answer is a success. Otherwise, it closes the body and returns an error.
func Refusal(answer *http.Response) error {
	if answer.StatusCode == http.StatusOK {
		return nil
	}
	defer answer.Body.Close()
	if answer.StatusCode == http.StatusGone {
		return ErrMissing
	}
	text, _ := io.ReadAll(io.LimitReader(answer.Body, 500)) // on error, the status code alone is enough
	return fmt.Errorf("status %d: %s", answer.StatusCode, strings.TrimSpace(string(text)))
}

// Open starts downloading the upload from one scheduler, and returns the content and its size. It doesn't verify the content.
func (l Link) Open(ctx context.Context, transport http.RoundTripper, scheduler string) (io.ReadCloser, int64, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	body := &watchedBody{cancel: cancel, watch: time.AfterFunc(stallTime, func() { cancel(fmt.Errorf("silent for %v", stallTime)) })}
	r, err := l.Request(ctx, http.MethodGet, scheduler)
	var answer *http.Response
	if err == nil {
		answer, err = transport.RoundTrip(r) //nolint:bodyclose // Refusal or the caller closes it
	}
	if err == nil {
		err = Refusal(answer)
	}
	if body.watch.Stop(); err != nil {
		cancel(nil)
		return nil, 0, err
	}
	body.ReadCloser = answer.Body
	return body, answer.ContentLength, nil
}

// watchedBody cancels its request if a read takes longer than stallTime.
type watchedBody struct {
	io.ReadCloser

	watch  *time.Timer
	cancel context.CancelCauseFunc
}

// Read implements io.Reader.
func (b *watchedBody) Read(p []byte) (int, error) {
	b.watch.Reset(stallTime)
	defer b.watch.Stop()
	return b.ReadCloser.Read(p)
}

// Close implements io.Closer.
func (b *watchedBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
