package tlsconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// renewalCheck is the longest time between two checks of a master's certificate. It's short so that all masters change to a
	// new CA at nearly the same time.
	renewalCheck = time.Second
	// caWait is how long a master without a certificate waits for the CA to appear in its registry.
	caWait = 10 * time.Second
)

var errNoCA = errors.New("the registry has no CA: `renew` is only for masters that `mezzo cluster init` or `mezzo cluster join` has set up")

// Renewer renews the certificate of a master that has `renew = true`. It takes the CA from the master's own copy of the documents, so it
// needs no leader.
type Renewer struct {
	tls      *config.TLS
	files    certificate.Files
	hosts    []string
	lifetime time.Duration
	ca       *replica.Decoded[certificate.CA]
	log      *slog.Logger
}

// NewRenewer returns the renewer of a master's certificate.
func NewRenewer(m *config.Master, documents *replica.Replica, log *slog.Logger) *Renewer {
	d := OfMaster(m)
	return &Renewer{
		tls: m.TLS, files: d.files(), hosts: slices.Concat(d.use.Hosts, m.TLS.Hosts), lifetime: m.JoinCertificateLifetime,
		ca: replica.Decode[certificate.CA](documents, join.CAKey), log: log,
	}
}

// Prepare renews the certificate if it's due, or creates it if it's missing (after a restore, for example). A joining master must be able
// to start before its registry has the CA, so Prepare ignores a failed renewal as long as the existing certificate files are usable.
func (r *Renewer) Prepare() error {
	for deadline := time.Now().Add(caWait); ; time.Sleep(caWait / 100) {
		err := r.renew()
		_, _, unusable := Mutual(r.tls)
		if unusable == nil {
			return nil
		}
		if !errors.Is(err, errNoCA) || time.Now().After(deadline) {
			return fmt.Errorf("create the master's certificate: %w", cmp.Or(err, unusable))
		}
	}
}

// Run keeps the certificate fresh until ctx ends.
func (r *Renewer) Run(ctx context.Context) {
	var warned time.Time
	for backoff.Sleep(ctx, min(r.lifetime/10, renewalCheck)) == nil {
		if err := r.renew(); err != nil && time.Since(warned) > time.Hour {
			warned = time.Now()
			r.log.Warn("certificate renewal failed; trying again", "file", r.files.Cert, "error", err)
		}
	}
}

func (r *Renewer) renew() error {
	ca, err := r.ca.Get()
	if ca.Key == nil {
		return cmp.Or(err, errNoCA)
	}
	renewed, err := ca.Renew(r.files, r.hosts, time.Now(), r.lifetime)
	if err != nil {
		return fmt.Errorf("%w (the master must be able to write to that folder, and under systemd, /etc is read-only)", err)
	}
	if renewed {
		r.log.Info("certificate renewed", "file", r.files.Cert, "lifetime", r.lifetime.String())
	}
	return nil
}
