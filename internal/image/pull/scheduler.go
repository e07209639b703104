//go:build linux || windows

package pull

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/mezzo-cluster/mezzo/internal/container/clusterimage"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// schedulerDialTime is the timeout for connecting to a scheduler. It's short, because the pull can try the next scheduler instead.
const schedulerDialTime = 3 * time.Second

// maxSchedulers limits how many servers a task can list for one pull. Real clusters have far fewer schedulers.
const maxSchedulers = 16

// findInCluster looks for an image that is stored on the job schedulers.
func (p *puller) findInCluster(ctx context.Context, ref name.Reference) (found *source, err error) {
	servers, err := p.newSchedulers(ctx)
	if err != nil {
		return nil, err
	}
	session, err := (&session{puller: p, registry: clusterimage.Host, signedIn: servers}).forLibrary(ref.Context().Registry)
	if err != nil {
		return nil, err
	}
	err = p.newAttempts().do(ctx, func() error {
		found, err = p.fetchManifest(ctx, ref, session)
		return withoutURL(err)
	})
	if err != nil {
		return nil, err
	}
	// Identify the image's origin by its servers, not by its name. Otherwise, a task could list its own server as a
	// scheduler and get another team's layers from the store.
	found.origin = fmt.Sprint("the job schedulers ", servers.urls)
	found.repository += " at " + found.origin
	return found, nil
}

// schedulers is a transport that tries each job scheduler in turn until one serves the request. It doesn't follow redirects.
type schedulers struct {
	wire   *wire
	access clusterimage.Access
	urls   []*url.URL
	// preferred is the index of the scheduler that served the last request.
	preferred atomic.Int64
}

func (p *puller) newSchedulers(ctx context.Context) (*schedulers, error) {
	s := &schedulers{wire: newWire(p, clusterimage.Host), access: clusterimage.Parse(p.job.DockerConfig)}
	if len(s.access.Schedulers) == 0 {
		return nil, fmt.Errorf("an image in %s is private: only the jobs of the team in its name can use it", clusterimage.Host)
	}
	if count := len(s.access.Schedulers); count > maxSchedulers {
		return nil, fmt.Errorf("the task names %d job schedulers for its image, and the limit is %d", count, maxSchedulers)
	}
	for _, text := range s.access.Schedulers {
		api, err := url.Parse(text)
		if err != nil || api.Host == "" {
			return nil, fmt.Errorf("the URL of the job scheduler %.100q is invalid", text)
		}
		t, err := p.schedulerTransport(ctx, api.Host)
		if err != nil {
			return nil, err
		}
		s.wire.transports.Store(api.Host, t)
		s.urls = append(s.urls, &url.URL{Scheme: api.Scheme, Host: api.Host})
	}
	s.preferred.Store(rand.N(int64(len(s.urls)))) //nolint:gosec // the random number only spreads the agents over the schedulers
	return s, nil
}

// schedulerTransport returns a transport for a job scheduler. A task can name any server as a scheduler, so the rules for
// registries apply. The differences are that this transport trusts the cluster's CA instead of the machine's, and uses no proxy.
func (p *puller) schedulerTransport(ctx context.Context, host string) (*http.Transport, error) {
	t, err := p.job.Sources.Endpoints().Transport(ctx, clusterimage.Host, host)
	if err != nil {
		return nil, err
	}
	if file := p.job.Sources.ClusterCAFile; file != "" {
		ca, err := textfile.Read(file)
		if err != nil {
			return nil, fmt.Errorf("read the cluster's CA: %w", err)
		}
		if t.TLSClientConfig.RootCAs == nil { // certs_dir has no CA for this host
			t.TLSClientConfig.RootCAs = x509.NewCertPool()
		}
		t.TLSClientConfig.RootCAs.AppendCertsFromPEM(ca)
	}
	checkTLS, dial := t.Proxy, t.DialContext
	t.Proxy = func(r *http.Request) (*url.URL, error) {
		_, err := checkTLS(r)
		return nil, err
	}
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, schedulerDialTime)
		defer cancel()
		return dial(ctx, network, address)
	}
	return t, nil
}

// RoundTrip implements http.RoundTripper. A failure is final if every scheduler refused the request, and transient otherwise.
func (s *schedulers) RoundTrip(r *http.Request) (*http.Response, error) {
	first := int(s.preferred.Load())
	if r.Header.Get("Range") != "" { // resume an interrupted download on the next scheduler
		first++
	}
	var failures []string
	refusals := 0
	for n := range s.urls {
		index := (first + n) % len(s.urls)
		response, err := s.ask(s.urls[index], r)
		if err == nil {
			s.preferred.Store(int64(index))
			return response, nil
		}
		if answer, ok := errors.AsType[*transport.Error](err); ok {
			err = errors.New(statusText(answer))
			refusals++
		}
		failures = append(failures, fmt.Sprintf("%s: %v", s.urls[index], err))
	}
	text := "no job scheduler serves it: " + display.Excerpt(strings.Join(failures, "; "), 1024)
	if refusals == len(s.urls) {
		return nil, errors.New(text)
	}
	return nil, &transientError{text: text}
}

func (s *schedulers) ask(scheduler *url.URL, r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host, r.Host = scheduler.Scheme, scheduler.Host, ""
	r.SetBasicAuth(s.access.User, s.access.Token)
	response, err := s.wire.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if err := transport.CheckError(response, http.StatusOK, http.StatusPartialContent, http.StatusRequestedRangeNotSatisfiable); err != nil {
		_ = response.Body.Close()
		return nil, err
	}
	return response, nil
}
