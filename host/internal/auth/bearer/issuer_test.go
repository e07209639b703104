package bearer

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	other "github.com/golang-jwt/jwt/v5"
)

// rsaKey returns a JWK with a modulus of the given size and the given extra fields.
func rsaKey(bits int, more string) string {
	return fmt.Sprintf(`{"kty":"RSA","e":"AQAB","n":%q%s}`, base64.RawURLEncoding.EncodeToString(bytes.Repeat([]byte{0xff}, bits/8)), more)
}

// All issuers' tokens wait in the same line, so no issuer's keys may be slow to check.
func TestSlowKeys(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		key  string
		used bool
	}{
		"largest":   {rsaKey(8192, ""), true},
		"too large": {rsaKey(8200, ""), false},
		// The library would refuse this one, after a check that takes cubic time.
		"private fields aren't read": {rsaKey(2048, `,"d":"Aw","p":"Aw","q":"Aw"`), true},
		"among thousands":            {`{"keys":[` + strings.Repeat("0,", 20_000) + rsaKey(2048, "") + `]}`, false},
		"shared":                     {`{"kty":"oct","k":"` + strings.Repeat("A", 64) + `"}`, false},
	} {
		if _, err := publicKeys([]byte(c.key)); (err == nil) != c.used {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// An issuer written in Go may publish null for an empty list. Other JSON, such as a proxy's error, must not revoke keys.
func TestWhatCountsAsNoKeys(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{`{"keys":[]}`: true, `{"keys":null}`: true, `{"error":"down"}`: false, `{}`: false, `null`: false} {
		if _, err := publicKeys([]byte(text)); err == nil || errors.Is(err, errNoKeys) != want {
			t.Errorf("%s: got error %v", text, err)
		}
	}
}

func TestEachOfManyKeysIsTried(t *testing.T) {
	t.Parallel()
	private, public := make([]ed25519.PrivateKey, maxKeys), make([]string, maxKeys)
	for i := range maxKeys {
		private[i], public[i] = newKey()
	}
	keys, err := KeyFile(file(t, `{"keys":[`+strings.Join(public, ",")+`]}`), quiet)
	if err != nil {
		t.Fatal(err)
	}
	j := &JWT{Keys: keys, Audience: "mezzo", PrincipalClaim: "sub"}
	for i, key := range private {
		if _, err := present(j, sign(t, other.SigningMethodEdDSA, key, nil)); err != nil {
			t.Errorf("key %d: %v", i, err)
		}
	}
}

// Anybody can make the master ask a provider for a token, and the response takes many times its size in memory.
func TestLongResponses(t *testing.T) {
	t.Parallel()
	key, public := newKey()
	for name, c := range map[string]struct {
		header, body int
		says         string
	}{
		"ordinary":    {30_000, 100_000, "<nil>"},
		"long header": {70_000, 0, "headers exceeded"},
		"long body":   {0, 140_000, "longer than 128 KiB"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			switch issuer := "http://" + r.Host; r.URL.Path {
			case "/token":
				w.Header().Set("Padding", strings.Repeat("x", c.header))
				token := sign(t, other.SigningMethodEdDSA, key, other.MapClaims{"iss": issuer, "nonce": "once"})
				fmt.Fprintf(w, `{"id_token":%q,"access_token":"x%s"}`, token, strings.Repeat("x", c.body))
			case "/keys":
				fmt.Fprint(w, public)
			default:
				fmt.Fprintf(w, `{"issuer":"%s","authorization_endpoint":"%[1]s","token_endpoint":"%[1]s/token","jwks_uri":"%[1]s/keys"}`, issuer)
			}
		}))
		t.Cleanup(server.Close)
		p, err := NewProvider(JWT{Issuer: server.URL, Audience: "mezzo", PrincipalClaim: "sub"}, Client{}, quiet)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.Exchange(t.Context(), Attempt{Nonce: "once"}, "", "code"); !strings.Contains(fmt.Sprint(err), c.says) {
			t.Errorf("%s: got error %v, want %s", name, err, c.says)
		}
	}
}

// Each browser that begins a sign-in gets a copy of the provider's URL, and strangers can leave thousands of those unread.
func TestLongURLs(t *testing.T) {
	t.Parallel()
	_, public := newKey()
	for length, valid := range map[int]bool{1000: true, 100_000: false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, `{"issuer":"%s","authorization_endpoint":"%[1]s/%s","token_endpoint":"%[1]s","jwks_uri":"%[1]s","keys":[%[3]s]}`,
				"http://"+r.Host, strings.Repeat("x", length), public)
		}))
		t.Cleanup(server.Close)
		p, err := NewProvider(JWT{Issuer: server.URL}, Client{}, quiet)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.discover(t.Context()); (err == nil) != valid || len(fmt.Sprint(err)) > 1000 {
			t.Errorf("a path of %d bytes gives %.1000v", length, err)
		}
	}
}
