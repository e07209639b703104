// Package bearer authenticates requests with JSON Web Tokens, and gets such tokens from OpenID Connect providers.
//
// It may import host/internal/auth and internal/server/admit, and knows nothing about endpoints or the configuration.
package bearer

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	exactjson "github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// JWT is an auth.Authenticator for signed tokens. It is safe for concurrent use.
type JWT struct {
	Keys *Keys
	// Issuer is the claim iss that tokens must have. If it is empty, any will do.
	Issuer string
	// Audience must be in a token's claim aud. If it is empty, tokens must have no such claim.
	Audience string
	// PrincipalClaim and GroupsClaim are the names of claims, or paths such as realm_access.roles.
	PrincipalClaim, GroupsClaim string

	// ownTokensOnly refuses tokens that were issued to any client but Audience. Some providers list Audience in their claim aud, too.
	ownTokensOnly bool
}

// clockSkew is how far the issuer's clock may be ahead.
const clockSkew = time.Minute

// maxClaimParts limits the fields and list items in a token's claims, because some are decoded before the signature is checked. A
// header has no room for that many groups with names of a usual length.
const maxClaimParts = 1000

var errMalformed = errors.New("the token is malformed")

// Challenge implements auth.Authenticator.
func (*JWT) Challenge(realm string) string { return fmt.Sprintf("Bearer realm=%q", realm) }

// Authenticate implements auth.Authenticator.
func (j *JWT) Authenticate(r *http.Request) (auth.Principal, error) {
	text, ok := auth.Bearer(r)
	if !ok {
		return auth.Anonymous, auth.ErrNoCredentials
	}
	who, _, err := j.verify(r.Context(), text)
	if err != nil {
		return auth.Anonymous, err
	}
	who.Revoked = func(ctx context.Context) bool { return j.Keys.verify(ctx, text) != nil && ctx.Err() == nil }
	return who, nil
}

// verify checks a token. It looks at the claims before the signature, so that the tokens of one issuer don't wait for the
// keys of another.
func (j *JWT) verify(ctx context.Context, text string) (auth.Principal, claims, error) {
	payload, expires, err := j.checkClaims(text)
	if err == nil {
		err = j.Keys.verify(ctx, text)
	}
	if err != nil {
		return auth.Anonymous, nil, err
	}
	var all claims // only now, so that forged tokens cost less
	if json.Unmarshal(payload, &all) != nil {
		return auth.Anonymous, nil, errMalformed
	}
	if j.ownTokensOnly && all["azp"] != nil && all.text("azp") != j.Audience {
		return auth.Anonymous, nil, errors.New("the token was issued to another application (claim azp)")
	}
	who, err := j.principal(all)
	who.Expires = expires
	return who, all, err
}

// checkClaims checks whom a token is for, and when. It returns all claims as JSON.
func (j *JWT) checkClaims(text string) (payload []byte, expires time.Time, err error) {
	parts := strings.SplitN(text, ".", 4)
	if len(parts) != 3 {
		return nil, expires, errors.New("the token isn't a signed JWT")
	}
	var token struct { // encoding/json would take EXP for exp
		jwt.Claims
		Audience audience             `json:"aud"`
		Use      exactjson.RawMessage `json:"token_use"`
	}
	payload, err = base64.RawURLEncoding.DecodeString(parts[1])
	if partsIn(payload) > maxClaimParts {
		return nil, expires, fmt.Errorf("the token's claims have more than %d fields and list items", maxClaimParts)
	}
	if err != nil || exactjson.Unmarshal(payload, &token) != nil {
		return nil, expires, errMalformed
	}
	if string(token.Use) == strconv.Quote(auth.TaskTokenUse) {
		return nil, expires, errors.New("the identity token of a task isn't a login (claim token_use)")
	}
	token.Claims.Audience = jwt.Audience(token.Audience)
	return payload, token.Expiry.Time(), j.validate(token.Claims)
}

// audience is the aud claim. The library would decode whatever an unauthenticated client puts there before checking its type. Nested
// lists would then use megabytes of stack, and numbers such as 5e-324 would take tens of milliseconds.
type audience []string

// UnmarshalJSON accepts a string or a list of strings.
func (a *audience) UnmarshalJSON(text []byte) error {
	if text[0] == '[' {
		return json.Unmarshal(text, (*[]string)(a))
	}
	*a = audience{""}
	return json.Unmarshal(text, &(*a)[0])
}

// maxSeconds limits a token's start time. Much larger numbers overflow, and become times in the past.
const maxSeconds = 1 << 40

func (j *JWT) validate(token jwt.Claims) error {
	switch begins, expires := token.NotBefore.Time(), token.Expiry.Time(); {
	case j.Issuer != "" && token.Issuer != j.Issuer:
		return errors.New("the token is from another issuer (claim iss)")
	case (j.Audience != "" || len(token.Audience) > 0) && !token.Audience.Contains(j.Audience):
		return errors.New("the token is for another audience (claim aud)")
	case token.Expiry == nil:
		return errors.New("the token doesn't say when it expires (claim exp)")
	case time.Until(expires) <= 0:
		return fmt.Errorf("the token expired at %s", expires.UTC().Format(time.RFC3339))
	case token.NotBefore != nil && (*token.NotBefore < -maxSeconds || *token.NotBefore > maxSeconds):
		return errors.New("the token's start time is out of range (claim nbf)")
	case time.Until(begins) > clockSkew:
		return fmt.Errorf("the token isn't valid before %s", begins.UTC().Format(time.RFC3339))
	}
	return nil
}

// tokenClaims describe a token, not its holder. They would keep the answers of the authorizer from being cached.
var tokenClaims = []string{"exp", "iat", "nbf", "jti", "nonce", "at_hash", "c_hash"}

func (j *JWT) principal(all claims) (auth.Principal, error) {
	who := auth.Principal{Claims: map[string]string{}}
	if json.Unmarshal(all.find(j.PrincipalClaim), &who.Name) != nil || who.Name == "" {
		return auth.Anonymous, fmt.Errorf("the token names no principal (claim %s)", j.PrincipalClaim)
	}
	// At many providers, people can enter any address.
	if j.PrincipalClaim == "email" && all.text("email_verified") != "true" {
		return auth.Anonymous, errors.New("the token's e-mail address isn't verified (claim email_verified)")
	}
	if all.leftOut(j.GroupsClaim) { // a policy may deny something to a group
		return auth.Anonymous, fmt.Errorf("the identity provider has left the groups out of the token (claim %s), probably because there "+
			"are too many: have it send only the application's groups, or use roles with groups_claim", j.GroupsClaim)
	}
	if groups := all.find(j.GroupsClaim); groups != nil && json.Unmarshal(groups, &who.Groups) != nil {
		if who.Groups = []string{""}; json.Unmarshal(groups, &who.Groups[0]) != nil {
			return auth.Anonymous, fmt.Errorf("the token's groups aren't strings (claim %s)", j.GroupsClaim)
		}
	}
	for name := range all {
		if name != j.GroupsClaim && !slices.Contains(tokenClaims, name) {
			who.Claims[name] = all.text(name)
		}
	}
	return who, nil
}

type claims map[string]json.RawMessage

// find returns the claim with a name or path, or nil.
func (c claims) find(path string) json.RawMessage {
	first, rest, nested := strings.Cut(path, ".")
	var inner claims
	if c[path] == nil && nested && json.Unmarshal(c[first], &inner) == nil {
		return inner.find(rest)
	}
	return c[path]
}

// leftOut reports whether the holder has a claim that isn't in the token. OpenID Connect lists those in _claim_names. In tokens that
// have to fit into a URL, Microsoft Entra ID sets hasgroups instead.
func (c claims) leftOut(path string) bool {
	if c.find(path) != nil {
		return false
	}
	var elsewhere claims
	_ = json.Unmarshal(c["_claim_names"], &elsewhere) // most tokens have none
	first, _, _ := strings.Cut(path, ".")
	return elsewhere[path] != nil || elsewhere[first] != nil || path == "groups" && c.text("hasgroups") == "true"
}

// text returns a claim that is a string, and the JSON of any other.
func (c claims) text(name string) string {
	var text string
	if json.Unmarshal(c[name], &text) != nil {
		return string(c[name])
	}
	return text
}
