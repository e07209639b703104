package signin

import (
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server/origin"
)

// cookie is a kind of cookie that scripts can't read.
type cookie struct {
	base     string
	sameSite http.SameSite
}

var (
	sessionCookie = cookie{origin.SessionCookie, http.SameSiteStrictMode}
	// attemptCookie has to come along when a provider sends the browser back.
	attemptCookie = cookie{origin.AttemptCookie, http.SameSiteLaxMode}
	// errorCookie says why the last single sign-on failed. If the reason were in the URL, anybody could send a link with a fake one.
	errorCookie = cookie{origin.ErrorCookie, http.SameSiteStrictMode}
)

func (c cookie) name(r *http.Request) string {
	return origin.CookieName(c.base, r.Host, origin.Secure(r))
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
