package agent

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strings"
)

// This file makes and reads the tokens with which executors prove to their agent who they are. A token is a JWT with Mesos's claims, signed
// with HS256. Each executor has its own key, so its token ends with it.

// TokenClaims say who a token speaks for.
type TokenClaims struct {
	Framework string `json:"fid"`
	Executor  string `json:"eid"`
	Container string `json:"cid"`
}

// tokenHeader is {"alg":"HS256","typ":"JWT"}. No other is accepted.
const tokenHeader = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9."

// Sign returns the token with these claims.
func (c TokenClaims) Sign(key []byte) string {
	body, _ := json.Marshal(c) // can't fail
	text := tokenHeader + base64.RawURLEncoding.EncodeToString(body)
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return text + "." + base64.RawURLEncoding.EncodeToString(h.Sum(nil))
}

// Verify reports whether token has exactly these claims, and was signed with key.
func (c TokenClaims) Verify(token string, key []byte) bool {
	return len(key) > 0 && hmac.Equal([]byte(token), []byte(c.Sign(key)))
}

// PeekToken returns what a token claims, without checking it. The claims are empty if it isn't an executor's token.
func PeekToken(token string) TokenClaims {
	rest, ok := strings.CutPrefix(token, tokenHeader)
	text, _, _ := strings.Cut(rest, ".")
	body, err := base64.RawURLEncoding.DecodeString(text)
	var c TokenClaims
	if !ok || err != nil || json.Unmarshal(body, &c) != nil {
		return TokenClaims{}
	}
	return c
}

// IsExecutorToken reports whether a bearer token claims to be an executor's.
func IsExecutorToken(token string) bool { return PeekToken(token).Container != "" }
