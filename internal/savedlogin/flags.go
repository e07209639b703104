package savedlogin

import (
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Flags selects a command's cluster and credentials. A saved login supplies whatever the flags and environment variables don't set.
type Flags struct {
	given          *leader.Login
	defaultMasters []string
	master         *pflag.Flag
	name           string
	ignoreSaved    bool
}

// UsageError means that the flags and variables conflict.
type UsageError struct{ error }

// AddFlags adds the leader.Login flags and --login to the flag set.
func AddFlags(set *pflag.FlagSet, given *leader.Login) *Flags {
	given.AddFlags(set)
	f := &Flags{given: given, defaultMasters: given.Masters, master: set.Lookup("master")}
	set.StringVar(&f.name, "login", os.Getenv("MEZZO_LOGIN"), "use the saved login with this `NAME` instead of the current one (env MEZZO_LOGIN)")
	return f
}

// IgnoreSaved makes the command ignore saved logins, and use only flags and variables.
func (f *Flags) IgnoreSaved() { f.ignoreSaved = true }

// MastersGiven reports whether a flag or a variable names the masters.
func (f *Flags) MastersGiven() bool {
	return f.master.Changed || os.Getenv("MEZZO_MASTER") != "" || !slices.Equal(f.given.Masters, f.defaultMasters)
}

// Saved returns the saved login for the command's cluster, and reports whether there is one.
func (f *Flags) Saved() (_ Login, found bool, _ error) {
	if f.ignoreSaved {
		return Login{}, false, nil
	}
	if f.name != "" {
		l, err := Load(f.name)
		if err == nil && !f.fit(l) {
			err = fmt.Errorf("the login %q is for another cluster than --master and --ca-file (is MEZZO_MASTER or MEZZO_CA_FILE set?)", f.name)
		}
		if err != nil {
			return l, false, UsageError{err}
		}
		return l, true, nil
	}
	current := Current()
	if f.MastersGiven() {
		for _, name := range append([]string{current}, Names()...) {
			if l, err := Load(name); err == nil && f.fit(l) {
				return l, true, nil
			}
		}
		return Login{}, false, nil
	}
	l, err := Load(current)
	if current == "" || errors.Is(err, ErrNotSaved) {
		return l, false, nil
	}
	return l, err == nil && f.fit(l), err
}

// fit reports whether a login matches --master and --ca-file. An option that isn't set matches any login.
func (f *Flags) fit(l Login) bool {
	if f.MastersGiven() && !l.HasMasters(f.given.Masters...) {
		return false
	}
	if f.given.CAFile == "" {
		return true
	}
	file, _ := textfile.Read(f.given.CAFile) // if the file can't be read, leader.Login reports that later
	saved := certificates([]byte(l.CA))
	return slices.ContainsFunc(certificates(file), func(cert string) bool { return slices.Contains(saved, cert) })
}

func certificates(text []byte) (all []string) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		all = append(all, string(block.Bytes))
	}
	return all
}

// UsesCredentialsOf reports whether the command signs in with the login's credentials. Pass it the login that Saved returned.
func (f *Flags) UsesCredentialsOf(l Login) bool {
	g := f.given
	return g.SecretFile+g.TokenFile+g.CertFile == "" && (g.Principal == "" || g.Principal == l.Principal)
}

// Client returns a client for the cluster, without connecting.
func (f *Flags) Client() (*leader.Client, error) {
	l, found, err := f.Saved()
	if err != nil {
		return nil, err
	}
	if !found {
		return f.given.Client()
	}
	c, err := f.given.Config()
	if err != nil {
		return nil, err
	}
	if !f.MastersGiven() {
		c.Masters, c.Announced = l.Masters, l.learner()
	}
	if trust := l.trust(); c.TLS == nil {
		c.TLS = trust
	} else if c.TLS.RootCAs == nil && trust != nil {
		c.TLS.RootCAs = trust.RootCAs
	}
	if f.given.CAFile == "" {
		c.Transport = l.transport(c.TLS)
	}
	if f.UsesCredentialsOf(l) {
		err = l.addCredentials(&c)
	} else if c.Principal == "" && f.given.SecretFile != "" && c.Token == nil {
		c.Principal = l.Principal
	}
	if err != nil {
		return nil, err
	}
	return leader.New(c)
}

// FreeName turns text, such as a cluster's name or address, into a valid login name. The name is either unused or
// belongs to a login with the same CA.
func FreeName(wish, ca string) string {
	base := strings.Trim(strings.Map(func(r rune) rune {
		if !strings.ContainsRune(nameCharacters, r) {
			return '-'
		}
		return r
	}, wish[:min(len(wish), maxName-10)]), ".-")
	if base == "" {
		base = "cluster"
	}
	for name, n := base, 2; ; n++ {
		if l, err := Load(name); !slices.Contains(Names(), name) || err == nil && l.CA == ca && ca != "" {
			return name
		}
		name = fmt.Sprintf("%s-%d", base, n)
	}
}
