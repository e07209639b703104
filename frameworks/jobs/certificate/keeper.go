package certificate

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// round is the interval at which the keeper checks routes, secrets and expiry dates.
	round = 500 * time.Millisecond
	// retention is how long to keep an ACME certificate after its host's last route is gone, because ACME servers rate-limit reissues.
	retention = 7 * 24 * time.Hour
	// maxOutdated limits the total bytes of a team's outdated certificates. These are certificates that a host still
	// serves, although they've been removed from the team's secret. The limit equals the quota for secrets.
	maxOutdated = 4 << 20
)

// Keeper stores a certificate for each host that has a route. Only the leading scheduler runs a Keeper. It resumes from the stored state.
type Keeper struct {
	// State returns what is stored under a team's name, or under StoreName.
	State func(name string) *job.State
	// Commit stores a change to the state named StoreName.
	Commit func(job.Change) error
	Demand func() Demand
	Log    *slog.Logger

	// hosts mirrors the stored hosts, including changes that are about to be committed.
	hosts  map[string]host
	orders *orderScheduler
	// parsed caches the secrets parsed in the current pass. earlier is the previous pass's cache.
	parsed, earlier map[secretName]parsedSecret
	// texts maps a digest to a certificate's PEM text. Hosts refer to these texts by digest.
	texts map[string][]byte
}

type secretName struct{ team, name string }

type parsedSecret struct {
	value     []byte
	candidate candidate
	text      []byte
	err       error
}

// Run keeps the stored certificates up to date until ctx ends or a commit fails.
func (k *Keeper) Run(ctx context.Context) error {
	var ordering sync.WaitGroup
	defer ordering.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	k.load()
	for rounds := time.Tick(round); ; {
		due, err := k.pass(time.Now().UTC())
		if err != nil {
			return err
		}
		for _, name := range due {
			ordering.Go(k.orders.start(ctx, name, Read(k.State(StoreName))))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-rounds:
		}
	}
}

func (k *Keeper) load() {
	stored := Read(k.State(StoreName))
	k.hosts, k.texts, k.orders = map[string]host{}, map[string][]byte{}, newOrderScheduler(k.Log)
	for _, name := range stored.hostNames() {
		h := stored.host(name)
		k.hosts[name] = h
		if h.Own.Digest != "" {
			k.texts[h.Own.Digest] = stored.entries[bundlePrefix+h.Own.Digest]
		}
	}
}

// pass runs one round of checks, and stores any changes. It returns the hosts whose certificates should be ordered now.
func (k *Keeper) pass(now time.Time) (due []string, _ error) {
	demand := k.Demand()
	changes, err := k.orders.configure(demand, Read(k.State(StoreName)))
	if err != nil {
		return nil, err
	}
	k.earlier, k.parsed = k.parsed, map[secretName]parsedSecret{}
	names, claims := byHost(demand.Claims)
	outdated := outdatedCertificates{counted: map[[2]string]bool{}, sizes: map[string]int{}}
	for _, name := range names {
		h := k.orders.collect(name, k.hosts[name], now)
		claim := choose(claims[name], h.Team)
		if isCurrent := k.review(&h, claim, now); !isCurrent && !outdated.add(h, len(k.texts[h.Own.Digest])) {
			h.Own = bundle{}
		}
		if k.orders.review(&h, claim, now) {
			due = append(due, name)
		}
		k.put(changes, name, h)
	}
	for name, h := range k.hosts {
		if claims[name] == nil {
			k.put(changes, name, retire(k.orders.collect(name, h, now), now))
		}
	}
	k.putTexts(changes)
	if len(changes) == 0 {
		return due, nil
	}
	return due, k.Commit(job.Change{Secrets: changes})
}

func (k *Keeper) put(changes map[string][]byte, name string, h host) {
	switch h {
	case k.hosts[name]:
	case host{}:
		changes[hostPrefix+name] = nil
		delete(k.hosts, name)
	default:
		changes[hostPrefix+name], _ = json.Marshal(h) // can't fail: a host has only plain values
		k.hosts[name] = h
	}
}

// putTexts adds the newly used certificates to changes, and deletes the certificates that no host uses.
func (k *Keeper) putTexts(changes map[string][]byte) {
	stored, used := k.State(StoreName).Secrets, map[string]bool{}
	for _, h := range k.hosts {
		used[h.Own.Digest] = true
	}
	for digest, text := range k.texts {
		entry := bundlePrefix + digest
		switch {
		case used[digest] && stored[entry] == nil:
			changes[entry] = text
		case !used[digest] && stored[entry] != nil:
			changes[entry] = nil
		}
	}
	maps.DeleteFunc(k.texts, func(digest string, _ []byte) bool { return !used[digest] })
}

// outdatedCertificates adds up the sizes of the certificates that hosts still serve after their secrets changed. These
// certificates need their own limit, because they no longer count toward a team's quota.
type outdatedCertificates struct {
	counted map[[2]string]bool // by team and digest
	sizes   map[string]int     // by team
}

// add counts a host's outdated certificate toward its team's limit, maxOutdated. It returns false if the certificate doesn't fit.
func (o outdatedCertificates) add(h host, size int) bool {
	key := [2]string{h.Team, h.Own.Digest}
	if !o.counted[key] && o.sizes[h.Team]+size <= maxOutdated {
		o.counted[key] = true
		o.sizes[h.Team] += size
	}
	return o.counted[key]
}

// review updates a host's team, and loads its certificate from the claim's secret. It reports whether the secret has a valid certificate.
func (k *Keeper) review(h *host, c Claim, now time.Time) bool {
	if h.Own.PEM != "" { // convert from store format 5, in which each host has its own copy of the PEM text
		own, text := h.Own.split()
		h.Own, k.texts[own.Digest] = own, text
	}
	replacedByACME := c.Secret == "" && (k.orders.issuer == nil || job.IsWildcard(c.Host) || now.Before(h.Issued.NotAfter))
	if h.Team != c.Team || replacedByACME {
		h.Own = bundle{}
	}
	h.Team, h.Secret, h.OwnProblem, h.Unused = c.Team, c.Secret, "", time.Time{}
	if c.Secret == "" {
		return false
	}
	own, err := k.readSecret(secretName{c.Team, c.Secret})
	if err == nil {
		err = own.check(c.Host, now)
	}
	if err != nil {
		h.OwnProblem = fmt.Sprintf("secret %s: %s", c.Secret, err)
		return false
	}
	h.Own = own.bundle
	return true
}

// readSecret returns the certificate in a secret. It parses the secret again only if its value has changed.
func (k *Keeper) readSecret(s secretName) (candidate, error) {
	p, done := k.parsed[s]
	if done {
		return p.candidate, p.err
	}
	value := k.State(s.team).Secrets[s.name]
	if len(value) == 0 {
		return candidate{}, fmt.Errorf("the team has no such secret; store the key and the certificate with `mezzo job secret set %s`", s.name)
	}
	if p = k.earlier[s]; !bytes.Equal(p.value, value) {
		p.value = value
		p.candidate, p.err = parse(value)
		p.candidate.bundle, p.text = p.candidate.split()
	}
	k.texts[p.candidate.Digest] = p.text
	k.parsed[s] = p
	return p.candidate, p.err
}

// retire updates a host that has no routes. The ACME certificate and failed attempts stay for a while, in case the routes return.
func retire(h host, now time.Time) host {
	h.Own, h.OwnProblem, h.Waiting, h.Unused = bundle{}, "", "", cmp.Or(h.Unused, now)
	if now.Sub(h.Unused) >= retention || !h.Issued.exists() && h.Attempts.Count == 0 {
		return host{}
	}
	return h
}
