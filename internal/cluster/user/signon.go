package user

import "time"

// The masters' endpoints for a single sign-on from a terminal. Both take a POST with a SignOnRequest.
const (
	// SignOnPath responds with a URL to open in a browser, as text. After the user signs in, the browser shows a code.
	SignOnPath = "/auth/oidc/terminal"
	// TokenPath trades that code, or a refresh token, for a SignOn.
	TokenPath = "/auth/oidc/token" //nolint:gosec // it's a path
)

// SignOnRequest is a step of a single sign-on.
type SignOnRequest struct {
	// Provider is the index of one of the master's oidc blocks, from 0.
	Provider int `json:"provider"`
	// Verifier is a random string of 43 to 128 characters. The client must send the same string in both steps, or the code won't work.
	Verifier     string `json:"verifier,omitempty"`
	Code         string `json:"code,omitempty"`
	RefreshToken string `json:"refresh_token,omitempty"`
}

// SignOn has the tokens from a single sign-on.
type SignOn struct {
	Provider int `json:"provider"`
	// Token is the provider's ID token, which all masters accept until it expires.
	Token   string    `json:"token"`
	Expires time.Time `json:"expires"`
	// RefreshToken can be traded for a new ID token. Not every provider issues refresh tokens.
	RefreshToken string `json:"refresh_token,omitempty"`
}
