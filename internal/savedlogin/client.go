package savedlogin

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/address"
)

// Anonymous returns a client that talks to the login's cluster without credentials.
func (l Login) Anonymous() (*leader.Client, error) {
	return leader.New(leader.Config{Masters: l.Masters, TLS: l.trust(), Transport: l.transport(l.trust())})
}

// Client returns a client with the login's credentials, ignoring flags and variables. For the callback, see leader.Config.Announced.
func (l Login) Client(announced func([]*url.URL)) (*leader.Client, error) {
	c := leader.Config{Masters: l.Masters, TLS: l.trust(), Transport: l.transport(l.trust()), Announced: announced}
	if err := l.addCredentials(&c); err != nil {
		return nil, err
	}
	return leader.New(c)
}

func (l Login) scheme() string {
	if strings.HasPrefix(l.Masters[0], "http://") {
		return "http"
	}
	return "https"
}

// trust returns a TLS configuration that accepts only the cluster's servers, or nil if the cluster doesn't use TLS.
func (l Login) trust() *tls.Config {
	if l.scheme() == "http" {
		return nil
	}
	// These are Go's default curves. If they aren't listed, each handshake also makes a P-384 key, which our servers never use.
	c := &tls.Config{MinVersion: tls.VersionTLS12, CurvePreferences: []tls.CurveID{
		tls.X25519MLKEM768, tls.SecP256r1MLKEM768, tls.SecP384r1MLKEM1024, tls.CurveP384, tls.CurveP521, tls.X25519, tls.CurveP256,
	}}
	if l.CA != "" {
		c.RootCAs = x509.NewCertPool()
		c.RootCAs.AppendCertsFromPEM([]byte(l.CA)) // ignoring a failure is safe: an empty pool trusts no server
	}
	return c
}

func (l Login) addCredentials(c *leader.Config) error {
	c.CheckAddress = l.checkAddress
	if l.SignOn == nil {
		c.Principal, c.Secret = l.Principal, l.Secret
		return nil
	}
	current := &token{login: l}
	c.Principal, c.Token = "", func() string {
		text, _ := current.get() // if the token has expired, the server reports that
		return text
	}
	_, err := current.get()
	return err
}

// checkAddress returns an error if the login's credentials must not go to an address, such as one from --scheduler. If the cluster
// has its own CA, any host is allowed, since the TLS handshake verifies it. Otherwise, only the hosts saved in the login are allowed.
func (l Login) checkAddress(u *url.URL) error {
	sameHost := func(known *url.URL) bool { return strings.EqualFold(known.Hostname(), u.Hostname()) }
	if u.Scheme == l.scheme() && (l.CA != "" || slices.ContainsFunc(l.parse(slices.Concat(l.Masters, l.Schedulers)), sameHost)) {
		return nil
	}
	return fmt.Errorf("address %s isn't known to belong to the cluster of your login %q, so the saved credentials aren't sent there; "+
		"pass --principal and --secret-file", u, l.Name)
}

func (l Login) parse(addresses []string) (all []*url.URL) {
	for _, text := range addresses {
		if u, err := address.Parse(text, l.scheme()); err == nil {
			all = append(all, u)
		}
	}
	return all
}

// HasMasters reports whether every given address belongs to one of the login's masters.
func (l Login) HasMasters(addresses ...string) bool {
	given, known := l.parse(addresses), l.parse(l.Masters)
	isForeign := func(u *url.URL) bool {
		return !slices.ContainsFunc(known, func(master *url.URL) bool { return strings.EqualFold(master.String(), u.String()) })
	}
	return len(given) == len(addresses) && !slices.ContainsFunc(given, isForeign)
}

// SetMasters replaces the login's masters with the list that a master has announced. That list starts with the
// announcing master, so the next command doesn't begin by waiting for a dead master.
func (l *Login) SetMasters(all []*url.URL) {
	l.Masters = nil
	for _, u := range all {
		if !slices.Contains(l.Masters, u.String()) {
			l.Masters = append(l.Masters, u.String())
		}
	}
	if l.Address != "" && !slices.Contains(l.Masters, l.Address) {
		l.Masters = append(l.Masters, l.Address)
	}
}

// learner returns a function for leader.Config.Announced that keeps the saved masters up to date.
func (l Login) learner() func([]*url.URL) {
	var mu sync.Mutex
	return func(all []*url.URL) {
		mu.Lock()
		defer mu.Unlock()
		before := l.Masters
		if l.SetMasters(all); !slices.Equal(before, l.Masters) {
			l.update(func(saved *Login) { saved.Masters = l.Masters })
		}
	}
}

// reload rereads the login from its file. It reports whether the file is still for the same cluster and user.
func (l Login) reload() (Login, bool) {
	saved, err := Load(l.Name)
	return saved, err == nil && saved.Lineage() == l.Lineage() && saved.Address == l.Address && saved.Principal == l.Principal
}

// update applies a change to the saved login. It rereads the file first, so that other commands' changes are kept.
func (l Login) update(change func(*Login)) {
	if saved, ok := l.reload(); ok {
		change(&saved)
		_ = saved.Store() // ignore errors, so that commands still work if the folder is read-only
	}
}
