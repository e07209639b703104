package daemon

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bearer"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// Otherwise, a token that a later block has accepted would wait behind forged ones in the first.
func TestTokenBlocksShareTheirTurns(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(strings.Repeat("k", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	blocks := []*config.Authentication{{Scheme: "jwt", KeyFile: key}, {Scheme: "oidc", Issuer: "https://example.com"}}
	ways, err := authentication(blocks, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	first := ways.Authenticator.(auth.Chain)[0].(auth.Prefixed).Authenticator.(*bearer.JWT) //nolint:forcetypeassert // a panic fails the test
	if first.Turns == nil || first.Turns != ways.Providers[0].Turns {
		t.Error("each block has its own turns")
	}
}
