package savedlogin

import "time"

// SignOn has the tokens from a single sign-on.
type SignOn struct {
	// Provider is the number of the master's oidc block.
	Provider int       `json:"provider"`
	Token    string    `json:"token"`
	Expires  time.Time `json:"expires"`
	// RefreshToken gets the next token. Not every provider issues one.
	RefreshToken string `json:"refresh_token,omitempty"`
}
