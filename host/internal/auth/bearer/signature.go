package bearer

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"
	exactjson "github.com/go-jose/go-jose/v4/json"
	"github.com/lestrrat-go/dsig"
)

// maxHeaderParts limits the fields and list items in a token's header. One with a key and certificates has about 20.
const maxHeaderParts = 32

// algorithms has dsig's names for the algorithms of tokens. Each works only with its own kind of key.
var algorithms = map[string]string{
	"HS256": dsig.HMACWithSHA256, "HS384": dsig.HMACWithSHA384, "HS512": dsig.HMACWithSHA512,
	"RS256": dsig.RSAPKCS1v15WithSHA256, "RS384": dsig.RSAPKCS1v15WithSHA384, "RS512": dsig.RSAPKCS1v15WithSHA512,
	"PS256": dsig.RSAPSSWithSHA256, "PS384": dsig.RSAPSSWithSHA384, "PS512": dsig.RSAPSSWithSHA512,
	"ES256": dsig.ECDSAWithP256AndSHA256, "ES384": dsig.ECDSAWithP384AndSHA384, "ES512": dsig.ECDSAWithP521AndSHA512,
	"EdDSA": dsig.EdDSA,
}

// longSharedKeys has the algorithms that need more than minSharedKey bytes.
var longSharedKeys = map[string]int{"HS384": 48, "HS512": 64}

// curves has the only curve that each algorithm can use. dsig doesn't check that.
var curves = map[string]elliptic.Curve{"ES256": elliptic.P256(), "ES384": elliptic.P384(), "ES512": elliptic.P521()}

// signature is a token's signature, in base64, and the text that it signs.
type signature struct{ algorithm, signed, value string }

// signatureOf reads only the algorithm from a token's header. go-jose would also parse the keys and certificates there, and a stranger can
// make that slow.
func signatureOf(token string) (signature, error) {
	var header struct {
		Algorithm string               `json:"alg"`
		Critical  exactjson.RawMessage `json:"crit"`
	}
	encoded, _, ok := strings.Cut(token, ".")
	text, err := base64.RawURLEncoding.DecodeString(encoded)
	switch {
	case partsIn(text) > maxHeaderParts:
		return signature{}, fmt.Errorf("the token's header has more than %d fields and list items", maxHeaderParts)
	case !ok || err != nil || exactjson.Unmarshal(text, &header) != nil: // encoding/json would allow duplicates, and take ALG for alg
		return signature{}, errors.New("the token's header is malformed")
	case header.Critical != nil:
		return signature{}, errors.New("the token's header requires extensions (crit)")
	}
	dot := strings.LastIndexByte(token, '.')
	return signature{header.Algorithm, token[:dot], token[dot+1:]}, nil
}

// madeWith reports whether the signature is valid for a key.
func (s signature) madeWith(key jose.JSONWebKey) bool {
	algorithm, known := algorithms[s.algorithm]
	if !known || key.Use != "" && key.Use != "sig" || key.Algorithm != "" && key.Algorithm != s.algorithm {
		return false
	}
	if shared, ok := key.Key.([]byte); ok && len(shared) < longSharedKeys[s.algorithm] {
		return false
	}
	if public, ok := key.Key.(*ecdsa.PublicKey); ok && public.Curve != curves[s.algorithm] {
		return false
	}
	value, err := base64.RawURLEncoding.DecodeString(s.value)
	return err == nil && dsig.Verify(key.Key, algorithm, []byte(s.signed), value) == nil
}
