package pull

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/internal/image/endpoint"
	"github.com/mezzo-cluster/mezzo/internal/image/unpack"
)

type puller struct {
	job        image.Job
	report     func(string)
	room       *unpack.Room
	downloaded atomic.Int64 // bytes
	total      atomic.Int64 // bytes to download; 0 if that's unknown
	describing atomic.Bool  // set while the pull fetches JSON, such as manifests, which is kept in memory

	// loaded holds the endpoint settings if their certificates were read in advance. Otherwise it's nil.
	loaded *endpoint.Settings

	answered sync.Map // the servers that have responded, by scheme and host

	acis int // how many appc images were fetched

	mu   sync.Mutex
	held []*os.File // locks on layers in the store
}

func (p *puller) explain(registry string, err error) error {
	advice := ""
	folder := cmp.Or(p.job.Sources.Endpoints().CertsFolder(registry), "its folder") + " (images.certs_dir)"
	// Check for TLS errors first, because err may also include the failure of the library's fallback to plain HTTP.
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		err, advice = untrusted, "on the agent, put its CA as ca.crt into "+folder+", or add it to insecure_registries"
	} else if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" {
		err, advice = alert, "if it wants a client certificate, the agent needs client.cert and client.key in "+folder
	} else if answer, ok := errors.AsType[*transport.Error](err); ok {
		switch answer.StatusCode {
		case http.StatusUnauthorized, http.StatusForbidden:
			advice = "the image doesn't exist, or is private: " + loginAdvice(p.job.At(registry), registry)
		case http.StatusNotFound:
			advice = "check the image's name and tag"
		}
		err, advice = errors.New(statusText(answer)), cmp.Or(p.job.Logins[endpoint.Canonical(registry)].Error, advice)
	}
	if advice != "" {
		return fmt.Errorf("registry %s: %w (%s)", registry, err, advice)
	}
	return fmt.Errorf("registry %s: %w", registry, err)
}

func statusText(e *transport.Error) string {
	const longest = 200
	text := fmt.Sprintf("%d %s", e.StatusCode, http.StatusText(e.StatusCode))
	for _, d := range e.Errors {
		if d.Message != "" {
			return fmt.Sprintf("%s: %.*s", text, longest, d.Message)
		}
	}
	return text
}
