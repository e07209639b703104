package agent

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strings"
)

// This file creates and parses the tokens with which executors authenticate to their agent. A token is a JWT with Mesos's claims,
// signed with HS256. Each executor has its own key, so its token is invalid once the executor has ended.

// TokenClaims identify the executor that a token belongs to.
type TokenClaims struct {
	Framework string `json:"fid"`
	Executor  string `json:"eid"`
	Container string `json:"cid"`
}

// tokenHeader is {"alg":"HS256","typ":"JWT"}. No other header is accepted.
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

// PeekToken returns a token's claims without verifying them. The claims are empty if the token isn't an executor's.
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
