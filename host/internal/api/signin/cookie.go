package signin

import (
	"net"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/origin"
)

// cookie is a kind of cookie that scripts can't read.
type cookie struct {
	base     string
	sameSite http.SameSite
}

var (
	sessionCookie = cookie{origin.SessionCookie, http.SameSiteStrictMode}
	// attemptCookie has to come along when a provider sends the browser back.
	attemptCookie = cookie{origin.SessionCookie + "-attempt", http.SameSiteLaxMode}
	// errorCookie says why the last single sign-on failed. If the reason were in the URL, anybody could send a link with a fake one.
	errorCookie = cookie{origin.SessionCookie + "-error", http.SameSiteStrictMode}
)

// name contains the port, because all ports of a host share their cookies. With the prefix __Host-, other hosts in the domain
// can't set the cookie.
func (c cookie) name(r *http.Request) string {
	name := c.base
	if _, port, err := net.SplitHostPort(r.Host); err == nil {
		name += "-" + port
	}
	if origin.Secure(r) {
		return "__Host-" + name
	}
	return name
}

func (c cookie) get(r *http.Request) string {
	if found, err := r.Cookie(c.name(r)); err == nil {
		return found.Value
	}
	return ""
}

func (c cookie) set(w http.ResponseWriter, r *http.Request, value string, life time.Duration) {
	http.SetCookie(w, &http.Cookie{
		Name: c.name(r), Value: value, Path: "/", MaxAge: int(life.Seconds()), HttpOnly: true, Secure: origin.Secure(r), SameSite: c.sameSite,
	})
}

func (c cookie) remove(w http.ResponseWriter, r *http.Request) { c.set(w, r, "", -time.Second) }
