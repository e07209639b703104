package certificate

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/crypto/acme"
	"golang.org/x/time/rate"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// All teams share one account, and Let's Encrypt allows an account 300 orders in three hours. Each team has a token bucket, so
	// that no team can use up the orders. A bucket's last spareOrders tokens are saved for first attempts, so retries can't take them.
	orderBurst    = 50
	orderInterval = 2 * time.Minute
	spareOrders   = 10
)

// orderScheduler decides when to order a certificate. Orders run concurrently, so that no host waits for another.
type orderScheduler struct {
	log *slog.Logger
	// issuer is nil while ACME is off. settings is a hash of the issuer's settings.
	issuer   *issuer
	settings string
	// thumbprint is the account key's thumbprint, which the front doors need to answer challenges.
	thumbprint string
	doors      []string
	buckets    map[string]*rate.Limiter
	// running maps each host with an order in progress to the channel that receives the order's result.
	running map[string]chan result
}

type result struct {
	bundle bundle
	from   *issuer
	err    error
}

func newOrderScheduler(log *slog.Logger) *orderScheduler {
	return &orderScheduler{log: log, buckets: map[string]*rate.Limiter{}, running: map[string]chan result{}}
}

// configure applies the operator's ACME settings, and returns the store entries to change.
func (o *orderScheduler) configure(d Demand, stored Stored) (map[string][]byte, error) {
	changes := map[string][]byte{}
	if d.ACME == nil {
		if stored.thumbprint() != "" {
			changes[thumbprintEntry] = nil
		}
		o.issuer = nil
		return changes, nil
	}
	if o.issuer == nil || o.issuer.settings != *d.ACME || o.issuer.compromise != d.Compromise {
		key, err := accountKey(stored, accountKeyEntry+d.Compromise, changes)
		if err != nil {
			return nil, fmt.Errorf("load the ACME account's key: %w", err)
		}
		o.issuer = newIssuer(*d.ACME, key, d.Compromise)
		o.settings = fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, *d.ACME)))
	}
	thumbprint, err := acme.JWKThumbprint(o.issuer.key.Public())
	if err != nil {
		return nil, err
	}
	if thumbprint != stored.thumbprint() {
		changes[thumbprintEntry] = []byte(thumbprint)
	}
	o.thumbprint, o.doors = thumbprint, d.Doors
	return changes, nil
}

// accountKey returns the stored ACME account key. If there is none, it generates a key and adds it to changes.
func accountKey(stored Stored, entry string, changes map[string][]byte) (crypto.Signer, error) {
	if der := stored.entries[entry]; der != nil {
		return x509.ParseECPrivateKey(der)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	changes[entry], err = x509.MarshalECPrivateKey(key)
	return key, err
}

// review reports whether to order a host's certificate now, and if so, counts an attempt. If the order is blocked, h.Waiting says why.
func (o *orderScheduler) review(h *host, c Claim, now time.Time) bool {
	h.Waiting = ""
	if c.Secret != "" || o.running[c.Host] != nil {
		return false
	}
	if job.IsWildcard(c.Host) {
		h.Waiting = `ACME can't get one for a wildcard, so it has only HTTP; give the route a secret with a certificate, or tls = "none"`
		return false
	}
	if o.issuer == nil {
		h.Waiting = "ACME is off; give the route a secret with a certificate, or ask an administrator to turn ACME on"
		return false
	}
	isFresh := h.Directory == o.issuer.settings.Directory && h.Compromise == o.issuer.compromise && now.Before(h.Issued.renewal())
	if isFresh || h.Attempts.Settings != o.settings {
		h.Attempts = attempts{}
	}
	switch {
	case isFresh || now.Before(h.Attempts.next(c.Changed)):
	case len(o.doors) == 0:
		h.Waiting = "ACME waits until a front door is ready"
	case !o.takeToken(c.Team, h.Attempts.Count > 0, now):
		h.Waiting = "ACME waits, because the team has ordered many certificates in a short time"
	default:
		h.Attempts.Count++
		h.Attempts.Last, h.Attempts.Settings = now, o.settings
		return true
	}
	return false
}

func (o *orderScheduler) takeToken(team string, isRetry bool, now time.Time) bool {
	if o.buckets[team] == nil {
		o.buckets[team] = rate.NewLimiter(rate.Every(orderInterval), orderBurst)
	}
	bucket := o.buckets[team]
	return (!isRetry || bucket.TokensAt(now) > spareOrders) && bucket.AllowN(now, 1)
}

// start returns a function that carries out a host's order, to be run in a goroutine.
func (o *orderScheduler) start(ctx context.Context, name string, stored Stored) func() {
	from, doors, thumbprint := o.issuer, o.doors, o.thumbprint
	done := make(chan result, 1)
	o.running[name] = done
	return func() {
		r := result{from: from, err: awaitDoors(ctx, doors, name, thumbprint)}
		if r.err == nil {
			r.bundle, r.err = from.order(ctx, name)
		}
		if ctx.Err() == nil { // a canceled order reports no result; the next leader retries it
			done <- r
		}
		if old := stored.host(name); r.err == nil && old.Directory == from.settings.Directory && old.Compromise != from.compromise {
			if err := from.revoke(ctx, old.Issued, stored.entries[accountKeyEntry+old.Compromise]); err != nil {
				o.log.Warn("cannot revoke a certificate whose key may be known", "host", name, "error", job.Shorten(err.Error()))
			}
		}
	}
}

func (o *orderScheduler) collect(name string, h host, now time.Time) host {
	select {
	case r := <-o.running[name]:
		delete(o.running, name)
		if r.err != nil {
			h.Attempts.fail(r.err, now)
			o.log.Warn("cannot get a certificate", "host", name, "team", h.Team, "error", job.Shorten(r.err.Error()))
			return h
		}
		h.Issued, h.Directory, h.Compromise, h.Attempts = r.bundle, r.from.settings.Directory, r.from.compromise, attempts{}
		o.log.Info("certificate issued", "host", name, "team", h.Team, "expires", r.bundle.NotAfter)
	default:
	}
	return h
}
