package signin

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bearer"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/server/origin"
)

const (
	startPath    = "/auth/oidc/start"
	callbackPath = "/auth/oidc/callback"
	// attemptTime is how long people may take at their provider.
	attemptTime = 10 * time.Minute
	// maxNext limits the page to return to, and maxError the reason for a failure. Each must fit into a cookie.
	maxNext, maxError = 1000, 300
)

// Provider is an OpenID Connect provider that people can sign in with.
type Provider struct {
	*bearer.Provider
	// Name is shown to people. Prefix goes before the names of principals and groups.
	Name, Prefix string
}

func (p Provider) id() string { return p.Issuer + " " + p.Prefix }

func startURL(provider int) string { return startPath + "?provider=" + strconv.Itoa(provider) }

// callbackPathOf returns the path that a provider sends browsers back to. Each has its own, because only that shows which provider
// issued a code. Otherwise, one provider could send a browser on to another, be given the code, and sign in with it (RFC 9700, section 4.4).
func (a *API) callbackPathOf(p Provider) string {
	if len(a.config.Providers) == 1 {
		return callbackPath
	}
	issuer, _ := url.Parse(p.Issuer) // NewProvider has checked it
	return path.Join(callbackPath, issuer.Host, path.Clean(issuer.Path))
}

// callbackURL uses the address that the browser uses. Providers accept only the ones that are registered with them.
func (a *API) callbackURL(r *http.Request, p Provider) string {
	u := url.URL{Scheme: "http", Host: r.Host, Path: a.callbackPathOf(p)}
	if origin.Secure(r) {
		u.Scheme = "https"
	}
	return u.String()
}

// redirecting sends the browser to the URL that step returns. If step fails, the browser goes to the first page, which reads the error
// from /auth/session.
func redirecting(step func(http.ResponseWriter, *http.Request) (string, error)) endpoint.Handler {
	return func(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
		to, err := step(w, r)
		if err != nil {
			errorCookie.set(w, r, url.QueryEscape(display.Excerpt(err.Error(), maxError)), attemptTime)
			to = "/?signin_error"
		}
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("Location", to)
		endpoint.Empty(w, http.StatusSeeOther)
		return nil
	}
}

// keptError returns the sign-in error from the browser's cookie, or "" if there is none.
func keptError(r *http.Request) string {
	text, _ := url.QueryUnescape(errorCookie.get(r))
	return display.Excerpt(text, maxError)
}

func (a *API) provider(number string) (Provider, error) {
	i, err := strconv.Atoi(number)
	if err != nil || i < 0 || i >= len(a.config.Providers) {
		return Provider{}, errors.New("there is no such provider")
	}
	return a.config.Providers[i], nil
}

// start keeps the attempt in a cookie, so strangers use no memory.
//
// Only the web UI may send a browser here, because a provider can sign users in without asking. Another site could otherwise swap the user's
// session for one of its own principal, or begin so many that all others end.
func (a *API) start(w http.ResponseWriter, r *http.Request) (string, error) {
	if origin.Foreign(w, r) || origin.Unknown(r) {
		return "", errors.New("a sign-in must begin on this page")
	}
	query := r.URL.Query()
	p, err := a.provider(query.Get("provider"))
	if err != nil {
		return "", err
	}
	attempt := bearer.NewAttempt()
	attemptCookie.set(w, r, url.Values{
		"provider": {query.Get("provider")}, "next": {local(query.Get("next"))},
		"state": {attempt.State}, "nonce": {attempt.Nonce}, "verifier": {attempt.Verifier},
	}.Encode(), attemptTime)
	return p.SignInURL(r.Context(), attempt, a.callbackURL(r, p))
}

func (a *API) callback(w http.ResponseWriter, r *http.Request) (string, error) {
	query := r.URL.Query()
	kept := keptAttempt(r)
	attempt := bearer.Attempt{State: kept.Get("state"), Nonce: kept.Get("nonce"), Verifier: kept.Get("verifier")}
	if attempt.State == "" || attempt.State != query.Get("state") {
		return "", errors.New("this sign-in took too long or began in another browser; try again")
	}
	attemptCookie.remove(w, r)
	p, err := a.provider(kept.Get("provider"))
	switch {
	case err != nil:
		return "", err
	case query.Has("error"):
		return "", fmt.Errorf("%s refused: %s %s", p.Name, query.Get("error"), query.Get("error_description"))
	case r.URL.Path != a.callbackPathOf(p), query.Has("iss") && query.Get("iss") != p.Issuer:
		return "", errors.New("the answer is from another provider")
	}
	who, err := p.Exchange(r.Context(), attempt, a.callbackURL(r, p), query.Get("code"))
	if err != nil {
		return "", err
	}
	who.Expires = time.Time{} // like a password, this token proves only who is signing in now
	_, err = a.begin(w, r, savedSession{Who: who.WithPrefix(p.Prefix), Provider: p.id()})
	return local(kept.Get("next")), err
}

// keptAttempt returns what start has put into the cookie, or nothing. Anybody can make one up, and thousands of short values would take
// 20 times their length in memory while the request waits for the provider.
func keptAttempt(r *http.Request) url.Values {
	const mostValues = 10
	text := attemptCookie.get(r)
	if strings.Count(text, "&") >= mostValues {
		return nil
	}
	kept, _ := url.ParseQuery(text)
	return kept
}

// local returns next if it's a page of this server, and otherwise the first page. Browsers read a backslash as a slash, and
// skip control characters.
func local(next string) string {
	odd := func(r rune) bool { return r < ' ' || r > '~' || r == '\\' }
	if len(next) > maxNext || !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") || strings.ContainsFunc(next, odd) {
		return "/"
	}
	return next
}
