package succession

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"
)

type signer struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func (s signer) sign(t *testing.T, template *x509.Certificate, key *ecdsa.PrivateKey) *x509.Certificate {
	t.Helper()
	der, err := x509.CreateCertificate(rand.Reader, template, s.cert, key.Public(), s.key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

// newSigner returns a CA that allows no CAs below it, like that of release 0.3.0.
func newSigner(t *testing.T, name string) signer {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	s := signer{key: key, cert: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}}
	s.cert = s.sign(t, s.cert, key)
	return s
}

func TestFollow(t *testing.T) {
	t.Parallel()
	first, second, third, other := newSigner(t, "first"), newSigner(t, "second"), newSigner(t, "third"), newSigner(t, "other")
	toSecond, toThird := first.sign(t, second.cert, second.key), second.sign(t, third.cert, third.key)
	plain := &x509.Certificate{Subject: third.cert.Subject, NotAfter: time.Now().Add(time.Hour)}
	leaf := third.sign(t, plain, other.key)
	for name, c := range map[string]struct {
		trusted signer
		rest    []*x509.Certificate
		follows bool
	}{
		"one link":                {second, []*x509.Certificate{toThird, toSecond, third.cert}, true},
		"two links":               {first, []*x509.Certificate{toThird, toSecond, third.cert}, true},
		"a missing link":          {first, []*x509.Certificate{toThird, third.cert}, false},
		"no link":                 {second, []*x509.Certificate{third.cert}, false},
		"another cluster":         {other, []*x509.Certificate{toThird, toSecond, third.cert}, false},
		"another CA at the end":   {second, []*x509.Certificate{toThird, other.cert}, false},
		"a master's certificate":  {second, []*x509.Certificate{second.sign(t, plain, third.key), third.cert}, false},
		"a CA that others signed": {second, []*x509.Certificate{toThird, other.sign(t, third.cert, third.key)}, false},
	} {
		pool := x509.NewCertPool()
		pool.AddCert(c.trusted.cert)
		got := Follow(pool, append([]*x509.Certificate{leaf}, c.rest...))
		if c.follows && got != third.cert || !c.follows && got != nil {
			t.Errorf("%s: found a successor: %t", name, got != nil)
		}
	}
}
