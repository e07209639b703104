package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/mezzo-cluster/mezzo/internal/server"
)

// Principal is the user or framework that sent a request.
type Principal = server.Principal

// Anonymous is the principal of requests that aren't authenticated.
var Anonymous = Principal{}

// GuestName is the principal for clients that allow_anonymous admits without credentials. Nobody can sign in under this
// name. Unlike Anonymous, a guest counts as authenticated. Otherwise, older policies would let guests do everything.
const GuestName = "mezzo:anonymous"

// Limits on a principal's size, in bytes. They're needed because a principal is copied into every authorizer request, and into a header
// of each request proxied to an agent. They leave room for Microsoft Entra ID's 200 groups, which take 7,800 bytes without a prefix.
const (
	maxName      = 255
	maxPrincipal = 16 << 10
)

// checkPrincipal returns an error if the principal is invalid, reserved, expired or too large.
func checkPrincipal(p Principal) error {
	switch {
	case p.Name == "":
		return errors.New("the credentials don't name a principal")
	case p.Name == GuestName:
		return errors.New("the principal " + GuestName + " is reserved for clients without credentials")
	case len(p.Name) > maxName || !utf8.ValidString(p.Name) || strings.ContainsFunc(p.Name, unicode.IsControl):
		return fmt.Errorf("the principal's name must be text of at most %d bytes, without control characters", maxName)
	case !p.Expires.IsZero() && !time.Now().Before(p.Expires):
		return errors.New("the credentials have expired")
	case len(p.Groups)+len(p.Claims) == 0:
		return nil
	}
	encoded, err := json.Marshal(p)
	if err == nil && len(encoded) > maxPrincipal {
		return fmt.Errorf("the principal's groups and claims have %d bytes, and the limit is %d", len(encoded), maxPrincipal)
	}
	return err
}
