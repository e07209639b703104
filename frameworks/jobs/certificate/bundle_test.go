package certificate

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"net"
	"strings"
	"testing"
	"time"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// identity is a key with its certificate.
type identity struct {
	key         crypto.Signer
	certificate *x509.Certificate
}

func encode(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func (i identity) keyPEM() string {
	return encode("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(i.key)))
}

func (i identity) certificatePEM() string { return encode("CERTIFICATE", i.certificate.Raw) }

func (i identity) both() string { return i.keyPEM() + i.certificatePEM() }

// sign makes a certificate that lasts for 90 days. If i is the zero identity, the certificate is self-signed.
func (i identity) sign(key crypto.Signer, name string, hosts ...string) identity {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: hosts, IPAddresses: []net.IP{{127, 0, 0, 1}}, IsCA: len(hosts) == 0, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(90 * 24 * time.Hour),
	}
	if i.key == nil {
		i = identity{key, template}
	}
	return identity{key, must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, template, i.certificate, key.Public(), i.key))))}
}

func newKey() crypto.Signer { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

func selfSigned(hosts ...string) identity { return identity{}.sign(newKey(), "self", hosts...) }

func TestFilesAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	root := identity{}.sign(newKey(), "root")
	upper := root.sign(newKey(), "upper")
	lower := upper.sign(newKey(), "lower")
	key := must(rsa.GenerateKey(rand.Reader, 2048))
	leaf := lower.sign(key, "leaf", "shop.test")
	chain := leaf.certificatePEM() + lower.certificatePEM() + upper.certificatePEM()
	want := leaf.keyPEM() + chain
	for name, text := range map[string]string{
		"plain":               want,
		"key last":            chain + leaf.keyPEM(),
		"CRLF":                strings.ReplaceAll(want, "\n", "\r\n"),
		"byte order marks":    "\uFEFF" + leaf.keyPEM() + "\uFEFF" + chain,
		"no last line breaks": strings.TrimSpace(leaf.keyPEM()) + strings.TrimSpace(chain),
		"indented":            strings.ReplaceAll(want, "\n", " \n    "),
		"reversed with root":  root.certificatePEM() + upper.certificatePEM() + lower.certificatePEM() + leaf.both(),
		"PKCS 1":              encode("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(key)) + chain,
		"other things":        "Bag Attributes\n" + want + selfSigned("other.test").certificatePEM() + encode("DH PARAMETERS", []byte("x")),
	} {
		got, err := parse([]byte(text))
		if err != nil || got.PEM != want || got.Issuer != "lower" {
			t.Errorf("%s: got %d bytes from %q and error %v, want %d bytes", name, len(got.PEM), got.Issuer, err, len(want))
		}
	}
	if _, err := tls.X509KeyPair([]byte(want), []byte(want)); err != nil {
		t.Error(err)
	}
}

// withExtraField returns a certificate that package x509 reads, and OpenSSL doesn't.
func withExtraField(der []byte) []byte {
	var outer asn1.RawValue
	must(asn1.Unmarshal(der, &outer))
	outer.FullBytes, outer.Bytes = nil, append(append([]byte{}, outer.Bytes...), asn1.NullBytes...)
	return must(asn1.Marshal(outer))
}

func TestBadSecrets(t *testing.T) {
	t.Parallel()
	good := selfSigned("shop.test")
	for want, text := range map[string]string{
		"0 keys and 0 certificates": "hunter2",
		"0 keys and 1 certificates": good.certificatePEM(),
		"2 keys":                    good.both() + good.keyPEM(),
		"cut off":                   good.both() + good.certificatePEM()[:100],
		"passphrase":                encode("ENCRYPTED PRIVATE KEY", []byte("x")) + good.certificatePEM(),
		"key is damaged":            encode("EC PRIVATE KEY", []byte("x")) + good.certificatePEM(),
		"read a certificate":        good.keyPEM() + encode("CERTIFICATE", []byte("x")),
		"doesn't belong":            good.keyPEM() + selfSigned("shop.test").certificatePEM(),
		"2048 to 8192 bits":         identity{}.sign(must(rsa.GenerateKey(rand.Reader, 1024)), "weak", "shop.test").both(),
		"isn't valid DER":           good.keyPEM() + encode("CERTIFICATE", withExtraField(good.certificate.Raw)),
		"more than 10":              good.keyPEM() + strings.Repeat(good.certificatePEM(), 11),
	} {
		if _, err := parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestNamesAndDates(t *testing.T) {
	t.Parallel()
	c, now := must(parse([]byte(selfSigned("*.shop.test").both()))), time.Now()
	if err := c.check("www.shop.test", now); err != nil {
		t.Error(err)
	}
	for want, err := range map[string]error{
		"not for this host":  c.check("shop.test", now),
		"expired":            c.check("www.shop.test", now.AddDate(1, 0, 0)),
		"isn't valid before": c.check("www.shop.test", now.AddDate(0, 0, -1)),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
