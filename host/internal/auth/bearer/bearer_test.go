package bearer

import (
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	other "github.com/golang-jwt/jwt/v5"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

var quiet = slog.New(slog.DiscardHandler)

func file(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func newKey() (_ ed25519.PrivateKey, public string) {
	x, private, _ := ed25519.GenerateKey(nil)
	return private, fmt.Sprintf(`{"kty":"OKP","crv":"Ed25519","x":%q}`, base64.RawURLEncoding.EncodeToString(x))
}

// sign makes a token with another library than the one that checks it. Claims that are nil are left out.
func sign(t *testing.T, method other.SigningMethod, key any, changes other.MapClaims) string {
	t.Helper()
	all := other.MapClaims{"sub": "web", "iss": "us", "aud": "mezzo", "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(all, changes)
	maps.DeleteFunc(all, func(_ string, v any) bool { return v == nil })
	text, err := other.NewWithClaims(method, all).SignedString(key)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func present(j auth.Authenticator, token string) (auth.Principal, error) {
	return auth.Chain{j}.Authenticate(&http.Request{Header: http.Header{"Authorization": {"bearer " + token}}})
}

func TestBadTokens(t *testing.T) {
	t.Parallel()
	key, public := newKey()
	stranger, _ := newKey()
	keys, err := KeyFile(file(t, `{"keys":[{"kty":"oct","k":"`+strings.Repeat("A", 44)+`"},`+public+`]}`), quiet)
	if err != nil {
		t.Fatal(err)
	}
	j := &JWT{Keys: keys, Issuer: "us", Audience: "mezzo", PrincipalClaim: "sub", GroupsClaim: "realm.roles"}
	with := func(name string, value any) string {
		return sign(t, other.SigningMethodEdDSA, key, other.MapClaims{name: value})
	}
	good := with("realm", map[string]any{"roles": []string{"a", "b"}})
	if who, err := present(j, good); err != nil || who.Expires.IsZero() ||
		fmt.Sprint(who.Name, who.Groups, who.Claims) != `web[a b] map[aud:mezzo iss:us realm:{"roles":["a","b"]} sub:web]` {
		t.Errorf("a good token gives %#v, %v", who, err)
	}
	altered := strings.Split(good, ".")
	altered[1] = strings.Split(with("sub", "operator"), ".")[1]
	for name, c := range map[string]struct{ token, says string }{
		"none":                 {sign(t, other.SigningMethodNone, other.UnsafeAllowNoneSignatureType, nil), "trusted key"},
		"public key as secret": {sign(t, other.SigningMethodHS256, []byte(key[32:]), nil), "trusted key"},
		"published secret":     {sign(t, other.SigningMethodHS256, make([]byte, 33), nil), "trusted key"},
		"another key":          {sign(t, other.SigningMethodEdDSA, stranger, nil), "trusted key"},
		"altered":              {strings.Join(altered, "."), "trusted key"},
		"expired":              {with("exp", 1), "expired"},
		"eternal":              {with("exp", nil), "claim exp"},
		"early":                {with("nbf", time.Now().Add(time.Hour).Unix()), "before"},
		"early beyond int64":   {with("nbf", 1e30), "malformed"},
		"early beyond Time":    {with("nbf", 1<<63-1024), "malformed"},
		"early by ages":        {with("nbf", 1<<61), "claim nbf"},
		"issuer":               {with("iss", "them"), "issuer"},
		"audience":             {with("aud", []string{"wiki"}), "audience"},
		"no audience":          {with("aud", nil), "audience"},
		"a task's":             {with("token_use", auth.TaskTokenUse), "isn't a login"},
		"nameless":             {with("sub", nil), "no principal"},
		"line break":           {with("sub", "a\nb"), "control"},
		"large":                {with("x", strings.Repeat("x", 17000)), "limit"},
		"overage":              {with("_claim_names", map[string]string{"realm": "src1"}), "left the groups out"},
		"many parts":           {sign(t, other.SigningMethodEdDSA, stranger, other.MapClaims{"x": make([]int, maxClaimParts)}), "list items"},
		"odd groups":           {with("realm.roles", 1), "groups"},
		"odd expiry":           {with("exp", "soon"), "malformed"},
		"expiry in capitals":   {sign(t, other.SigningMethodEdDSA, key, other.MapClaims{"exp": nil, "EXP": 1 << 33}), "claim exp"},
		"garbage":              {"a.b.c", "malformed"},
		"empty":                {"", "isn't a signed"},
	} {
		if who, err := present(j, c.token); err == nil || !strings.Contains(err.Error(), c.says) || !who.IsAnonymous() {
			t.Errorf("%s: %v, %v", name, who, err)
		}
	}
	j.PrincipalClaim = "email"
	if _, err := present(j, with("email", "operator@example.com")); err == nil {
		t.Error("an address that isn't verified is accepted")
	}
}

// Anybody can send a token, so its nested lists and slow numbers must not be decoded. This test isn't parallel, because it counts allocations.
func TestForgedTokensAreNotDecoded(t *testing.T) {
	_, public := newKey()
	keys, err := KeyFile(file(t, public), quiet)
	if err != nil {
		t.Fatal(err)
	}
	j, encode := &JWT{Keys: keys, PrincipalClaim: "sub"}, base64.RawURLEncoding.EncodeToString
	for name, value := range map[string]string{
		"nested lists": strings.Repeat("[", 2000) + strings.Repeat("]", 2000),
		"slow numbers": `{"a":[` + strings.Repeat("5e-324,", 2000) + "0]}",
	} {
		for part, token := range map[string]string{
			"header":   encode([]byte(`{"alg":"EdDSA","x":`+value+"}")) + "." + encode([]byte(`{"exp":9999999999}`)) + ".e30",
			"audience": "e30." + encode([]byte(`{"aud":`+value+"}")) + ".e30",
		} {
			if n := testing.AllocsPerRun(1, func() { _, err = present(j, token) }); n > 500 || err == nil {
				t.Errorf("%s in the %s: %.0f allocations, error %v", name, part, n, err)
			}
		}
	}
}

// Keys in the header are ignored. Anybody can send them, and validating a private key or parsing a certificate can take long.
func TestKeysInHeader(t *testing.T) {
	t.Parallel()
	key, public := newKey()
	keys, err := KeyFile(file(t, public), quiet)
	if err != nil {
		t.Fatal(err)
	}
	j := &JWT{Keys: keys, Audience: "mezzo", PrincipalClaim: "sub"}
	encode := base64.RawURLEncoding.EncodeToString
	payload := strings.Split(sign(t, other.SigningMethodEdDSA, key, nil), ".")[1]
	const private = `{"kty":"RSA","n":"____","e":"AQAB","d":"Aw","q":"Aw","p":"____"}`
	for fields, says := range map[string]string{
		`"jwk":` + public:        "<nil>",
		`"jwk":` + private:       "<nil>",
		`"x5c":["bm90aGluZw=="]`: "<nil>",
		`"crit":["x"],"x":1`:     "(crit)",
		`"alg":"none"`:           "malformed",
	} {
		text := encode([]byte(`{"alg":"EdDSA",`+fields+"}")) + "." + payload
		if _, err := present(j, text+"."+encode(ed25519.Sign(key, []byte(text)))); !strings.Contains(fmt.Sprint(err), says) {
			t.Errorf("%s: got error %v, want %s", fields, err, says)
		}
	}
}

func TestKindsOfKeys(t *testing.T) {
	t.Parallel()
	large, _ := rsa.GenerateKey(rand.Reader, 2048)
	small, _ := rsa.GenerateKey(rand.Reader, 1024) //nolint:gosec // it must be refused
	curved, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	point, _ := curved.PublicKey.Bytes()
	encode := base64.RawURLEncoding.EncodeToString
	public := func(k *rsa.PrivateKey, more string) string {
		return fmt.Sprintf(`{"kty":"RSA","e":"AQAB","n":%q%s}`, encode(k.N.Bytes()), more)
	}
	_, another := newKey()
	for name, c := range map[string]struct {
		public   string
		method   other.SigningMethod
		key      any
		accepted bool
	}{
		"RSA":               {public(large, `,"use":"sig","alg":"RS256","kid":"1"`), other.SigningMethodRS256, large, true},
		"PSS":               {public(large, ""), other.SigningMethodPS512, large, true},
		"ECDSA":             {fmt.Sprintf(`{"kty":"EC","crv":"P-256","x":%q,"y":%q}`, encode(point[1:33]), encode(point[33:])), other.SigningMethodES256, curved, true},
		"another algorithm": {public(large, `,"alg":"RS256"`), other.SigningMethodPS256, large, false},
		"for encryption":    {public(large, `,"use":"enc"`), other.SigningMethodRS256, large, false},
		"small":             {public(small, ""), other.SigningMethodRS256, small, false},
	} {
		keys, err := KeyFile(file(t, `{"keys":[{"kty":"new"},`+another+","+c.public+`]}`), quiet)
		if err != nil {
			t.Fatal(name, err)
		}
		if _, err := present(&JWT{Keys: keys, Audience: "mezzo", PrincipalClaim: "sub"}, sign(t, c.method, c.key, nil)); (err == nil) != c.accepted {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := KeyFile(file(t, another), quiet); err != nil {
		t.Errorf("a key without a set: %v", err)
	}
	if _, err := KeyFile(file(t, `{"kty":"OKP","crv":"Ed25519","x":""}`), quiet); err == nil {
		t.Error("an empty key is accepted")
	}
}

func TestKeysAreRotated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		first, served := newKey()
		second, next := newKey()
		reads := 0
		j := &JWT{Audience: "mezzo", PrincipalClaim: "sub", Keys: &Keys{log: quiet, read: func(context.Context) (*jose.JSONWebKeySet, error) {
			reads++
			return publicKeys([]byte(`{"keys":[` + served + "]}"))
		}}}
		try := func(after time.Duration, key ed25519.PrivateKey) error {
			time.Sleep(after)
			_, err := present(j, sign(t, other.SigningMethodEdDSA, key, nil))
			return err
		}
		if try(0, first) != nil || try(0, second) == nil || try(0, second) == nil || reads != 1 {
			t.Errorf("wrong answers at first, or %d reads", reads)
		}
		if served += "," + next; try(retryAfter, second) != nil {
			t.Error("a new key is refused")
		}
		if served = next; try(refreshAfter, first) == nil {
			t.Error("a removed key is accepted")
		}
		if served = ""; try(refreshAfter, second) == nil {
			t.Error("the last key is accepted after it was removed")
		}
		if served = next; try(retryAfter, second) != nil {
			t.Error("a key is refused after an empty set")
		}
		if served = "down"; try(time.Hour, second) != nil {
			t.Error("a short outage locks everybody out")
		}
		if err := try(staleAfter, second); !errors.Is(err, auth.ErrCantAuthenticate) {
			t.Errorf("after a long outage: %v", err)
		}
	})
}

func TestWeakSources(t *testing.T) {
	t.Parallel()
	_, public := newKey()
	for _, key := range []string{"", "short", public} {
		if _, err := SharedKey(file(t, key), quiet); err == nil {
			t.Errorf("the shared key %q is accepted", key)
		}
	}
	for _, address := range []string{"http://example.com/keys", "file:///keys", "keys", "https://a:b@example.com"} {
		if _, err := KeyURL(address, nil, quiet); err == nil {
			t.Errorf("%s is accepted", address)
		}
	}
}

// Strangers' requests must not pile up while the issuer is slow. A request that ends doesn't revoke its token, either.
func TestEndedRequestsDontWaitForKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		key, public := newKey()
		j := &JWT{Audience: "mezzo", PrincipalClaim: "sub", Keys: &Keys{log: quiet, read: func(context.Context) (*jose.JSONWebKeySet, error) {
			time.Sleep(time.Second)
			return publicKeys([]byte(public))
		}}}
		token := sign(t, other.SigningMethodEdDSA, key, nil)
		who, err := present(j, token)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(refreshAfter)
		ended, end := context.WithTimeout(t.Context(), time.Millisecond)
		defer end()
		began := time.Now()
		_, _, err = j.verify(ended, token)
		if revoked := who.Revoked(ended); !errors.Is(err, auth.ErrCantAuthenticate) || revoked || time.Since(began) > time.Millisecond {
			t.Errorf("got %v after %v; revoked: %t", err, time.Since(began), revoked)
		}
		if who.Revoked(t.Context()) {
			t.Error("the token is revoked")
		}
	})
}
