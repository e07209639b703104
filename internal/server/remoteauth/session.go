package remoteauth

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/origin"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// Browsers sign in with the leading master, through the scheduler. The master keeps the session, so the session works on every scheduler,
// and no scheduler stores a password. The scheduler only renames the cookies, because their names depend on the server's address.

const (
	// sessionScheme is the prefix of a session ID in an Authorization header.
	sessionScheme = "Mezzo-Session "
	// signInTime is the timeout for a sign-in request to the master, including the master's calls to an identity provider.
	signInTime = 30 * time.Second
	// maxSignInBody limits the master's response, in bytes. It's large because the response can list all of a caller's groups.
	maxSignInBody = 1 << 20
)

var cookies = []string{origin.SessionCookie, origin.AttemptCookie, origin.ErrorCookie}

// fromPage reports whether a request comes from a script in the scheduler's pages. Pages of other origins can't set the header.
func fromPage(r *http.Request) bool { return r.Header.Get("X-Requested-With") == "mezzo" }

// Challenge returns the WWW-Authenticate field for a response with status 401.
func Challenge(r *http.Request, realm string) string {
	if fromPage(r) {
		return strings.TrimSpace(sessionScheme) // a Basic challenge would make the browser show its own password dialog
	}
	return fmt.Sprintf("Basic realm=%q", realm)
}

func cookieOf(r *http.Request, base string) string {
	if c, err := r.Cookie(origin.CookieName(base, r.Host, origin.Secure(r))); err == nil {
		return c.Value
	}
	return ""
}

// mastersCookie returns the name of a master's session cookie, or "" if browsers don't send that cookie to this server.
func mastersCookie(r *http.Request, master *url.URL) string {
	sameHost := IsLoopback(master.Host) || master.Hostname() == (&url.URL{Host: r.Host}).Hostname()
	if !sameHost || origin.Secure(r) != (master.Scheme == "https") {
		return ""
	}
	return origin.CookieName(origin.SessionCookie, master.Host, origin.Secure(r))
}

// sessionOf returns a browser's session ID. It prefers the master's cookie to this server's cookie. Signing in through
// this server sets both cookies, so the master's cookie is always at least as recent.
func sessionOf(r *http.Request, master *url.URL) string {
	if c, err := r.Cookie(mastersCookie(r, master)); err == nil {
		return c.Value
	}
	return cookieOf(r, origin.SessionCookie)
}

// UseSession copies a web page's session cookie into the Authorization header, unless that header is already set. It skips
// requests for SessionPath, because the master's handler for that path reads the cookie directly. On a master, pass a nil client.
func UseSession(r *http.Request, masters *leader.Client) {
	if !fromPage(r) || r.Header.Get("Authorization") != "" || r.URL.Path == SessionPath {
		return
	}
	id := cookieOf(r, origin.SessionCookie)
	if masters != nil {
		id = sessionOf(r, masters.Last())
	}
	if id != "" {
		r.Header.Set("Authorization", sessionScheme+id)
	}
}

// LeadingMaster returns the URL of the leader, which holds the sessions. It requests "/", because followers redirect that to the leader.
func (c *Checker) LeadingMaster(ctx context.Context) (*url.URL, error) {
	answer, err := c.Masters.Do(ctx, leader.Request{Method: http.MethodHead, Path: "/"})
	if err != nil {
		return nil, err
	}
	return &url.URL{Scheme: answer.Request.URL.Scheme, Host: answer.Request.URL.Host}, answer.Body.Close()
}

func (c *Checker) describeCaller(ctx context.Context, credentials string) (*http.Response, error) {
	return c.sendAs(ctx, credentials, leader.Request{Method: http.MethodGet, Path: leaderSessionPath, Header: http.Header{}})
}

func (c *Checker) sendAs(ctx context.Context, credentials string, request leader.Request) (*http.Response, error) {
	id, isSession := strings.CutPrefix(credentials, sessionScheme)
	if !isSession {
		if credentials != "" {
			request.Header.Set("Authorization", credentials)
		}
		return c.Masters.Do(ctx, request)
	}
	master, err := c.LeadingMaster(ctx)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Cookie", origin.CookieName(origin.SessionCookie, master.Host, master.Scheme == "https")+"="+url.QueryEscape(id))
	return c.Masters.Send(ctx, master, request)
}

// Serve proxies a request under /auth to the master.
func (c *Checker) Serve(w http.ResponseWriter, r *http.Request) error {
	if r.URL.Path != path.Clean(r.URL.Path) { // otherwise, an escaped ".." could reach the master's other endpoints
		return server.NewError(http.StatusNotFound, "not found")
	}
	if r.Method == http.MethodDelete {
		defer c.forget(sessionScheme + sessionOf(r, c.Masters.Last()))
	}
	ctx, cancel := context.WithTimeout(r.Context(), signInTime)
	defer cancel()
	master, err := c.LeadingMaster(ctx)
	if err != nil {
		return fmt.Errorf("%w: no master can sign you in: %w", c.Unavailable, err)
	}
	// After single sign-on, the identity provider would redirect the browser to an https URL here, which wouldn't work.
	if r.URL.Path != SessionPath && master.Scheme == "https" && !origin.Secure(r) {
		return server.NewError(http.StatusBadRequest, "the masters use TLS, so single sign-on needs it here too: set the scheduler's cert_file and key_file")
	}
	out, rename := signInRequest(ctx, r, master)
	answer, err := c.Transport.RoundTrip(out)
	if err != nil {
		return fmt.Errorf("%w: no master can sign you in: %w", c.Unavailable, err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(io.LimitReader(answer.Body, maxSignInBody))
	if err != nil {
		return fmt.Errorf("%w: no master can sign you in: %w", c.Unavailable, err)
	}
	for _, cookie := range answer.Cookies() {
		if cookie.Name, cookie.Secure = rename[cookie.Name], origin.Secure(r); cookie.Name != "" {
			http.SetCookie(w, cookie)
			if twin := mastersCookie(r, master); twin != "" && cookie.Name == origin.CookieName(origin.SessionCookie, r.Host, origin.Secure(r)) {
				cookie.Name = twin
				http.SetCookie(w, cookie)
			}
		}
	}
	copyFields(w.Header(), answer.Header, "Content-Type", "Cache-Control", "Location", "Retry-After", "Www-Authenticate")
	w.WriteHeader(answer.StatusCode)
	_, _ = w.Write(body) // too late to report an error: the status has already been sent
	return nil
}

// signInRequest returns the request to send to the master, and a map from the master's cookie names to the browser's.
func signInRequest(ctx context.Context, r *http.Request, master *url.URL) (_ *http.Request, rename map[string]string) {
	target := &url.URL{Scheme: master.Scheme, Host: master.Host, Path: r.URL.Path, RawQuery: r.URL.RawQuery}
	out := (&http.Request{Method: r.Method, URL: target, Host: master.Host, Header: http.Header{}}).WithContext(ctx)
	if r.URL.Path == SessionPath {
		copyFields(out.Header, r.Header, "Authorization")
	} else {
		// Keep our own Host, because the identity provider must send the browser back here. Pass on the origin headers,
		// because the master checks which site started the single sign-on.
		out.Host = r.Host
		copyFields(out.Header, r.Header, "Origin", "Sec-Fetch-Site")
	}
	secure := origin.Secure(r) || master.Scheme == "https"
	if secure {
		out.Header.Set("X-Forwarded-Proto", "https")
	}
	rename = map[string]string{}
	for _, base := range cookies {
		name := origin.CookieName(base, out.Host, secure)
		rename[name] = origin.CookieName(base, r.Host, origin.Secure(r))
		value := cookieOf(r, base)
		if base == origin.SessionCookie {
			value = sessionOf(r, master)
		}
		if value != "" {
			out.AddCookie(&http.Cookie{Name: name, Value: value}) //nolint:gosec // a request's cookie has no attributes
		}
	}
	return out, rename
}

func copyFields(to, from http.Header, names ...string) {
	for _, name := range names {
		if values := from[name]; values != nil {
			to[name] = values
		}
	}
}
