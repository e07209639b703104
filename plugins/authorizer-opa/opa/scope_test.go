package opa

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/open-policy-agent/opa/v1/bundle"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/bundles"
)

func TestBundleScope(t *testing.T) {
	t.Parallel()
	key, c := bundleKey(t)
	dir := t.TempDir()
	c.Path = filepath.Join(dir, "bundle.tar.gz")
	for _, tt := range []struct{ signed, configured string }{{"prod", "prod"}, {"", ""}, {"prod", ""}, {"test", "prod"}, {"", "prod"}} {
		write(t, dir, "claims.json", `{"scope":"`+tt.signed+`"}`)
		write(t, dir, "bundle.tar.gz", string(*packed(t, key, "web", func(b *bundle.Bundle) {
			b.Signatures = bundle.SignaturesConfig{}
			if err := b.GenerateSignature(bundle.NewSigningConfig(key, "ES256", filepath.Join(dir, "claims.json")), "", false); err != nil {
				t.Fatal(err)
			}
		})))
		c.Scope = tt.configured
		source, err := bundles.New(*c, dir)
		if err != nil {
			t.Fatal(err)
		}
		_, err = source.Read(t.Context(), "")
		if (err == nil) != (tt.signed == tt.configured) || err != nil && !strings.Contains(err.Error(), "the bundle block's scope is") {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
