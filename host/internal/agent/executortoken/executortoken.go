// Package executortoken makes and reads the tokens with which executors prove to their agent who they are. A token is a
// JWT with Mesos's claims, signed with HS256. Each executor has its own key, so its token ends with it.
//
// The package imports only the standard library, because the agent's state machine uses it.
package executortoken

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strings"
)

// Claims say who a token speaks for.
type Claims struct {
	Framework string `json:"fid"`
	Executor  string `json:"eid"`
	Container string `json:"cid"`
}

// header is {"alg":"HS256","typ":"JWT"}. No other is accepted.
const header = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9."

// Sign returns the token with these claims.
func (c Claims) Sign(key []byte) string {
	body, _ := json.Marshal(c) // can't fail
	text := header + base64.RawURLEncoding.EncodeToString(body)
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return text + "." + base64.RawURLEncoding.EncodeToString(h.Sum(nil))
}

// Verify reports whether token has exactly these claims, and was signed with key.
func (c Claims) Verify(token string, key []byte) bool {
	return len(key) > 0 && hmac.Equal([]byte(token), []byte(c.Sign(key)))
}

// Peek returns what a token claims, without checking it. The claims are empty if it isn't an executor's token.
func Peek(token string) Claims {
	rest, ok := strings.CutPrefix(token, header)
	text, _, _ := strings.Cut(rest, ".")
	body, err := base64.RawURLEncoding.DecodeString(text)
	var c Claims
	if !ok || err != nil || json.Unmarshal(body, &c) != nil {
		return Claims{}
	}
	return c
}

// Is reports whether a bearer token claims to be an executor's.
func Is(token string) bool { return Peek(token).Container != "" }
