package signin

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bearer"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
)

// When single sign-on starts in a terminal, the browser may be on another machine. So the usual callback shows the
// authorization code, and the user pastes it into the terminal. The master keeps no state between these steps.

// terminalState tells the callback that a sign-on began in a terminal.
const terminalState = "mezzo-login"

const codePage = `Paste this code into the terminal where you have run 'mezzo login':

%d.%s

Don't give it to anybody else. If you haven't just run that command, close this page.
`

// terminalAttempt derives the nonce from the PKCE verifier. This ties the ID token to the terminal even if the provider ignores PKCE.
func terminalAttempt(verifier string) bearer.Attempt {
	nonce := sha256.Sum256([]byte(terminalState + verifier))
	return bearer.Attempt{State: terminalState, Nonce: hex.EncodeToString(nonce[:]), Verifier: verifier}
}

func (a *API) readStep(r *http.Request) (step user.SignOnRequest, p Provider, err error) {
	if err := readJSON(r, &step); err != nil {
		return step, p, err
	}
	if p, err = a.provider(strconv.Itoa(step.Provider)); err != nil {
		return step, p, endpoint.BadRequest("%s", err)
	}
	return step, p, nil
}

func (a *API) startInTerminal(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
	step, p, err := a.readStep(r)
	if err != nil {
		return err
	}
	to, err := p.SignInURL(r.Context(), terminalAttempt(step.Verifier), a.callbackURL(r, p))
	if err != nil {
		return endpoint.Errorf(http.StatusBadGateway, "%s", err)
	}
	endpoint.Text(w, http.StatusOK, to)
	return nil
}

// orShowCode returns an OAuth callback handler. It shows the authorization code if the sign-on began in a terminal, or else calls next.
func (a *API) orShowCode(next endpoint.Handler) endpoint.Handler {
	return func(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
		query := r.URL.Query()
		if query.Get("state") != terminalState {
			return next(w, r, who)
		}
		// Identify the provider by the callback's path, so that the code is never sent to the wrong provider. See callbackPathOf.
		provider := slices.IndexFunc(a.config.Providers, func(p Provider) bool {
			return r.URL.Path == a.callbackPathOf(p) && (!query.Has("iss") || query.Get("iss") == p.Issuer)
		})
		if provider < 0 || query.Get("code") == "" {
			return endpoint.Errorf(http.StatusForbidden, "The provider has refused the sign-in: %.40q", query.Get("error"))
		}
		w.Header().Set("Cache-Control", "no-store")
		endpoint.Text(w, http.StatusOK, fmt.Sprintf(codePage, provider, base64.RawURLEncoding.EncodeToString([]byte(query.Get("code")))))
		return nil
	}
}

// issueToken exchanges a code or refresh token for an ID token. This needs the OAuth client secret, which only the master has.
func (a *API) issueToken(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
	step, p, err := a.readStep(r)
	if err != nil {
		return err
	}
	var tokens bearer.Tokens
	encoded, ofProvider := strings.CutPrefix(step.Code, strconv.Itoa(step.Provider)+".")
	switch code, invalid := base64.RawURLEncoding.DecodeString(encoded); {
	case step.RefreshToken != "":
		tokens, err = p.Refresh(r.Context(), step.RefreshToken)
	case !ofProvider || invalid != nil:
		return endpoint.BadRequest("This isn't the code that the browser has shown; copy the whole line")
	default:
		tokens, err = p.Redeem(r.Context(), terminalAttempt(step.Verifier), a.callbackURL(r, p), string(code))
	}
	if err != nil {
		return endpoint.BadRequest("%s", err)
	}
	a.config.Audit.Record(r.Context(), auth.Entry{Principal: tokens.Who.WithPrefix(p.Prefix), Address: r.RemoteAddr, Action: "SIGN_IN", Object: "terminal"})
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Type", endpoint.TypeJSON)
	return json.NewEncoder(w).Encode(user.SignOn{Provider: step.Provider, Token: tokens.ID, Expires: tokens.Who.Expires, RefreshToken: tokens.Refresh})
}
