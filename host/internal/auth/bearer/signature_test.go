package bearer

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"slices"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	other "github.com/golang-jwt/jwt/v5"
)

// Another library signs with each algorithm and key. A signature must be valid for its own key only, and only for its own text.
func TestSignatures(t *testing.T) {
	t.Parallel()
	type pair struct {
		private, public any
		algorithms      []string
	}
	shared := func(size int, algorithms ...string) pair {
		key := []byte(strings.Repeat(rand.Text(), 3)[:size])
		return pair{key, key, algorithms}
	}
	curved := func(curve elliptic.Curve, algorithm string) pair {
		key, _ := ecdsa.GenerateKey(curve, rand.Reader)
		return pair{key, &key.PublicKey, []string{algorithm}}
	}
	large, _ := rsa.GenerateKey(rand.Reader, minRSABits)
	public, private, _ := ed25519.GenerateKey(rand.Reader)
	pairs := []pair{
		shared(32, "HS256"), shared(48, "HS256", "HS384"), shared(64, "HS256", "HS384", "HS512"),
		curved(elliptic.P256(), "ES256"), curved(elliptic.P384(), "ES384"), curved(elliptic.P521(), "ES512"),
		{large, &large.PublicKey, []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"}}, {private, public, []string{"EdDSA"}},
	}
	for i, signer := range pairs {
		for algorithm := range algorithms {
			token, err := other.New(other.GetSigningMethod(algorithm)).SignedString(signer.private)
			if err != nil && !slices.Contains(signer.algorithms, algorithm) {
				continue
			}
			sig, err := signatureOf(token)
			if err != nil {
				t.Fatal(algorithm, err)
			}
			altered := signature{sig.algorithm, sig.signed + "A", sig.value}
			for k, checker := range pairs {
				key := jose.JSONWebKey{Key: checker.public}
				if want := i == k && slices.Contains(signer.algorithms, algorithm); sig.madeWith(key) != want || altered.madeWith(key) {
					t.Errorf("%s with key %d, checked with key %d: want %v, and false once altered", algorithm, i, k, want)
				}
			}
		}
	}
}

func TestAlgorithmMustMatchCurve(t *testing.T) {
	t.Parallel()
	key, _ := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	mixed := &other.SigningMethodECDSA{Name: "ES256", Hash: crypto.SHA256, KeySize: 48, CurveBits: 384}
	token, err := other.New(mixed).SignedString(key)
	if err != nil {
		t.Fatal(err)
	}
	if sig, err := signatureOf(token); err != nil || sig.madeWith(jose.JSONWebKey{Key: &key.PublicKey}) {
		t.Errorf("ES256 with P-384: got the error %v, want a signature that doesn't match", err)
	}
}
