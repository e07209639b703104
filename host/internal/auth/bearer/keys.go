package bearer

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	exactjson "github.com/go-jose/go-jose/v4/json"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

const (
	// refreshAfter is the age at which keys are read again. If none fits a token, it's retryAfter.
	refreshAfter = time.Minute
	retryAfter   = 2 * time.Second
	// staleAfter is how long keys are still used while they can't be read again.
	staleAfter = 24 * time.Hour
	// readTimeout is how long a server may take.
	readTimeout = 5 * time.Second
	// minSharedKey is the size of the smallest key that HS256 allows, in bytes.
	minSharedKey = 32
	// minRSABits is the size of the smallest key that RS256 allows.
	minRSABits = 2048
	// maxRSABits is the size of the largest key, as in crypto/tls. A tenant can run an issuer, and a huge key would hold up everybody's tokens.
	maxRSABits = 8192
	// maxKeys limits the work for a forged token.
	maxKeys = 32
	// maxSetParts limits the fields and list items in a JWKS. Each key is parsed separately, even a useless one of two bytes.
	maxSetParts = 10_000
)

// The library's own limit is lower.
func init() { jose.MaxRSAModulusBits = maxRSABits }

// Keys are the keys that sign tokens. They're read again from time to time, so they can be rotated. Keys is safe for
// concurrent use.
type Keys struct {
	read func(context.Context) (*jose.JSONWebKeySet, error)
	log  *slog.Logger

	mu            sync.Mutex
	set           *jose.JSONWebKeySet
	loaded, tried time.Time
	failing       bool
	reading       chan struct{} // closed when the attempt ends; nil between attempts
}

// SharedKey returns the key in a file, for HS256, HS384 and HS512. A final line break isn't part of it.
func SharedKey(path string, log *slog.Logger) (*Keys, error) {
	return keysIn(path, log, func(data []byte) (*jose.JSONWebKeySet, error) {
		switch data = bytes.TrimRight(data, "\r\n"); {
		case len(data) < minSharedKey:
			return nil, fmt.Errorf("the key has %d bytes, and needs %d; make one with `openssl rand -hex 32`", len(data), minSharedKey)
		case bytes.Contains(data, []byte("-----BEGIN")), bytes.Contains(data, []byte(`"kty"`)):
			return nil, errors.New("this isn't a shared secret; for public keys, use jwks_file")
		}
		return &jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: data}}}, nil
	})
}

// KeyFile returns the public keys in a JWKS file.
func KeyFile(path string, log *slog.Logger) (*Keys, error) {
	return keysIn(path, log, func(data []byte) (*jose.JSONWebKeySet, error) { return publicKeys(textfile.Decode(data)) })
}

func keysIn(path string, log *slog.Logger, parse func([]byte) (*jose.JSONWebKeySet, error)) (*Keys, error) {
	k := &Keys{log: log.With("file", path), loaded: time.Now(), read: func(context.Context) (*jose.JSONWebKeySet, error) {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		return parse(data)
	}}
	var err error
	k.set, err = k.read(context.Background())
	return k, err
}

// errNoKeys is the error for a JWKS with an empty list of keys.
var errNoKeys = errors.New("the JWKS has no keys")

// splitKeys returns the keys of a JWKS. JSON without the field "keys" counts as a single key.
func splitKeys(data []byte) (keys []json.RawMessage, err error) {
	var set struct {
		Keys json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(data, &set); err != nil || set.Keys == nil {
		return []json.RawMessage{data}, err
	}
	err = json.Unmarshal(set.Keys, &keys)
	return keys, err
}

// publicKeys parses a JWKS. It leaves out shared keys: whoever can read the set could sign with them.
func publicKeys(data []byte) (*jose.JSONWebKeySet, error) {
	if partsIn(data) > maxSetParts {
		return nil, fmt.Errorf("the JWKS has more than %d fields and list items", maxSetParts)
	}
	keys, err := splitKeys(data)
	if err != nil {
		return nil, fmt.Errorf("parse JWKS: %w", err)
	}
	if len(keys) == 0 {
		return nil, errNoKeys
	}
	set := &jose.JSONWebKeySet{}
	for _, text := range keys {
		if key, err := publicKey(text); err == nil && usable(key.Key) { // a kind that we don't know must not spoil the others
			set.Keys = append(set.Keys, key)
		}
	}
	if len(set.Keys) == 0 || len(set.Keys) > maxKeys {
		return nil, fmt.Errorf("the JWKS has %d public keys, and must have 1 to %d", len(set.Keys), maxKeys)
	}
	return set, nil
}

// publicKey parses only the public fields of a JWK. The library would validate a private key, which can take minutes.
func publicKey(text []byte) (key jose.JSONWebKey, err error) {
	var public struct {
		Type      string `json:"kty"`
		Use       string `json:"use"`
		Algorithm string `json:"alg"`
		Curve     string `json:"crv"`
		N         string `json:"n,omitempty"`
		E         string `json:"e,omitempty"`
		X         string `json:"x,omitempty"`
		Y         string `json:"y,omitempty"`
	}
	if err := exactjson.Unmarshal(text, &public); err != nil {
		return key, err
	}
	text, _ = json.Marshal(public) // it has only strings
	err = key.UnmarshalJSON(text)
	return key.Public(), err
}

// usable reports whether key is a public key that is large enough to be secure, and small enough to check quickly.
func usable(key any) bool {
	switch key := key.(type) {
	case *rsa.PublicKey:
		return key.N.BitLen() >= minRSABits && key.N.BitLen() <= maxRSABits
	case ed25519.PublicKey:
		return len(bytes.Trim(key, "\x00")) > 0 // the library fills an empty one with zeros
	}
	return key != nil
}

// partsIn returns the most fields and list items that some JSON can have.
func partsIn(text []byte) int {
	return bytes.Count(text, []byte(",")) + bytes.Count(text, []byte("[")) + bytes.Count(text, []byte("{"))
}

// verify checks a token's signature. The keys determine the algorithms, and keys that the token brings along are ignored.
func (k *Keys) verify(ctx context.Context, token string) error {
	sig, err := signatureOf(token)
	if err != nil {
		return err
	}
	var tried *jose.JSONWebKeySet
	for _, age := range []time.Duration{refreshAfter, retryAfter} {
		set, err := k.current(ctx, age)
		if err != nil {
			return err
		}
		if set == tried {
			break
		}
		tried = set
		if slices.ContainsFunc(set.Keys, sig.madeWith) {
			return nil
		}
	}
	return errors.New("the token isn't signed with a trusted key")
}

// current returns the keys, and first reads them again if the last attempt is older than age. While reading fails, it doesn't
// wait for that if it has keys.
func (k *Keys) current(ctx context.Context, age time.Duration) (*jose.JSONWebKeySet, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.loaded) > staleAfter {
		k.set, age = nil, retryAfter
	}
	if time.Since(k.tried) >= age {
		if k.reading == nil {
			k.reading = make(chan struct{})
			go k.refresh(context.WithoutCancel(ctx))
		}
		if reading := k.reading; k.set == nil || !k.failing {
			k.mu.Unlock()
			if class, _ := admit.From(ctx).Seated(); class == admit.Strangers { // everybody needs those seats to sign in
				admit.From(ctx).Pause()
			}
			select {
			case <-reading:
			case <-ctx.Done():
			}
			if k.mu.Lock(); ctx.Err() != nil {
				return nil, fmt.Errorf("%w: %w", auth.ErrCantAuthenticate, ctx.Err())
			}
		}
	}
	if k.set == nil {
		return nil, fmt.Errorf("%w: the issuer's keys can't be read; the daemon's log says why", auth.ErrCantAuthenticate)
	}
	return k.set, nil
}

func (k *Keys) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	set, err := k.read(ctx)
	if errors.Is(err, errNoKeys) { // this isn't an outage: the issuer has revoked its last key
		set, err = &jose.JSONWebKeySet{}, nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		k.set, k.loaded = set, time.Now()
	} else if !k.failing {
		k.log.Warn("keys for tokens can't be read", "error", err)
	}
	close(k.reading)
	k.tried, k.failing, k.reading = time.Now(), err != nil, nil
}
