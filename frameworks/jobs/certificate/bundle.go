package certificate

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// maxCertificates limits the certificates in a secret, because building the chain takes a signature check for each pair of them.
const maxCertificates = 10

// bundle is a private key with its certificate and chain, in a form that the proxy is sure to load. A single unloadable
// file would make the proxy reject every new configuration.
type bundle struct {
	// PEM is empty if the text is stored in a separate entry. In that case, Digest names the entry.
	PEM       string    `json:"pem,omitempty"`
	Digest    string    `json:"digest,omitempty"`
	Issuer    string    `json:"issuer,omitempty"`
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
}

func (b bundle) exists() bool { return b.PEM != "" || b.Digest != "" }

func (b bundle) split() (_ bundle, text []byte) {
	text = []byte(b.PEM)
	b.PEM, b.Digest = "", fmt.Sprintf("%x", sha256.Sum256(text))
	return b, text
}

// renewal returns when to renew the certificate: after two thirds of its lifetime.
func (b bundle) renewal() time.Time { return b.NotAfter.Add(-b.NotAfter.Sub(b.NotBefore) / 3) }

// candidate is a bundle whose names and dates haven't yet been checked for use with a particular host.
type candidate struct {
	bundle

	// names is the set of the certificate's DNS names, in lowercase. It's a map because there can be thousands of names and hosts.
	names map[string]bool
	// summary has the first few names, for messages.
	summary string
}

func candidateOf(text []byte, leaf *x509.Certificate) candidate {
	c := candidate{names: map[string]bool{}, summary: fmt.Sprintf("%.200q", strings.Join(leaf.DNSNames, ", "))}
	issuer := fmt.Sprintf("%.100s", leaf.Issuer.CommonName)
	c.bundle = bundle{PEM: string(text), Issuer: issuer, NotBefore: leaf.NotBefore, NotAfter: leaf.NotAfter}
	for _, name := range leaf.DNSNames {
		c.names[strings.ToLower(name)] = true
	}
	return c
}

// covers reports whether the certificate is for a route's host. A wildcard stands for one label.
func (c candidate) covers(host string) bool {
	_, parent, _ := strings.Cut(host, ".")
	return c.names[host] || parent != "" && c.names["*."+parent]
}

// check returns an error unless clients would accept the certificate's names and dates.
func (c candidate) check(host string, now time.Time) error {
	switch {
	case len(c.names) == 0:
		return errors.New("the certificate has no subject alternative names, so clients would refuse it")
	case !c.covers(host):
		return fmt.Errorf("the certificate is for %s, not for this host", c.summary)
	case now.After(c.NotAfter):
		return fmt.Errorf("the certificate expired at %s", c.NotAfter.Format(time.RFC3339))
	case now.Add(clockSkew).Before(c.NotBefore):
		return fmt.Errorf("the certificate isn't valid before %s", c.NotBefore.Format(time.RFC3339))
	}
	return nil
}

// clockSkew is how far an issuer's clock may be ahead.
const clockSkew = 5 * time.Minute

// parse reads a private key and certificates in PEM, in any order. Its errors never quote the key.
func parse(text []byte) (candidate, error) {
	blocks, err := decodeBlocks(text)
	if err != nil {
		return candidate{}, err
	}
	var keys []*pem.Block
	var certificates [][]byte
	for _, block := range blocks {
		if block.Type == "CERTIFICATE" {
			certificates = append(certificates, block.Bytes)
		} else if strings.HasSuffix(block.Type, "PRIVATE KEY") {
			keys = append(keys, block)
		}
	}
	if len(keys) != 1 || len(certificates) == 0 {
		return candidate{}, fmt.Errorf("it needs one private key and its certificate in PEM, but has %d keys and %d certificates; "+
			"join the files, as in `cat key.pem fullchain.pem`", len(keys), len(certificates))
	}
	key, err := parseKey(keys[0])
	if err != nil {
		return candidate{}, err
	}
	return assemble(key, certificates)
}

// decodeBlocks decodes PEM blocks. It tolerates missing line breaks, and blank or non-ASCII text around lines, as in concatenated files.
func decodeBlocks(text []byte) (blocks []*pem.Block, _ error) {
	const begin = "-----BEGIN "
	var clean []byte
	for line := range strings.Lines(strings.NewReplacer("\r\n", "\n", "\r", "\n", begin, "\n"+begin).Replace(string(textfile.Decode(text)))) {
		clean = append(clean, strings.TrimFunc(line, func(r rune) bool { return r <= ' ' || r > '~' })+"\n"...)
	}
	for block, rest := pem.Decode(clean); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block)
	}
	if len(blocks) != bytes.Count(clean, []byte(begin)) {
		return nil, errors.New("one of its PEM blocks is damaged or cut off")
	}
	return blocks, nil
}

func parseKey(block *pem.Block) (crypto.Signer, error) {
	var key any
	var err error
	switch {
	case block.Type == "ENCRYPTED PRIVATE KEY" || block.Headers["DEK-Info"] != "":
		return nil, errors.New("the private key has a passphrase; remove it with `openssl pkey`")
	case block.Type == "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
	case block.Type == "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(block.Bytes)
	default:
		key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
	}
	if signer, ok := key.(crypto.Signer); ok && err == nil {
		return signer, nil
	}
	return nil, errors.New("the private key is damaged, or isn't an RSA or ECDSA key")
}

// assemble finds the key's certificate and its chain, and re-encodes them. It omits roots and unrelated certificates.
func assemble(key crypto.Signer, encoded [][]byte) (candidate, error) {
	if len(encoded) > maxCertificates {
		return candidate{}, fmt.Errorf("it has more than %d certificates; keep only the host's and its chain", maxCertificates)
	}
	all, err := x509.ParseCertificates(slices.Concat(encoded...))
	if err != nil {
		return candidate{}, fmt.Errorf("read a certificate: %.200s", err.Error())
	}
	leaf := leafOf(key, all)
	if leaf == nil {
		return candidate{}, errors.New("the private key doesn't belong to any of the certificates")
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return candidate{}, fmt.Errorf("encode the private key: %w", err)
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	for _, c := range chainOf(leaf, all) {
		if err := checkLoadable(c); err != nil {
			return candidate{}, fmt.Errorf("the certificate %.100q %w", c.Subject.CommonName, err)
		}
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return candidateOf(text, leaf), nil
}

// leafOf returns the certificate that matches the key, or nil. If several match, it returns the one that expires last.
func leafOf(key crypto.Signer, all []*x509.Certificate) (leaf *x509.Certificate) {
	public, ok := key.Public().(interface {
		Equal(other crypto.PublicKey) bool
	})
	for _, c := range all {
		if ok && public.Equal(c.PublicKey) && (leaf == nil || c.NotAfter.After(leaf.NotAfter)) {
			leaf = c
		}
	}
	return leaf
}

func chainOf(leaf *x509.Certificate, all []*x509.Certificate) []*x509.Certificate {
	chain := []*x509.Certificate{leaf}
	for {
		last := chain[len(chain)-1]
		n := slices.IndexFunc(all, func(c *x509.Certificate) bool {
			isRoot := bytes.Equal(c.RawSubject, c.RawIssuer)
			return !isRoot && !slices.ContainsFunc(chain, c.Equal) && bytes.Equal(c.RawSubject, last.RawIssuer) &&
				isStrong(c.PublicKey) && last.CheckSignatureFrom(c) == nil
		})
		if n < 0 {
			return chain
		}
		chain = append(chain, all[n])
	}
}

// checkLoadable rejects certificates that OpenSSL would reject at the default security level of Linux distributions.
func checkLoadable(c *x509.Certificate) error {
	strong := []x509.SignatureAlgorithm{
		x509.SHA256WithRSA, x509.SHA384WithRSA, x509.SHA512WithRSA, x509.SHA256WithRSAPSS, x509.SHA384WithRSAPSS, x509.SHA512WithRSAPSS,
		x509.ECDSAWithSHA256, x509.ECDSAWithSHA384, x509.ECDSAWithSHA512,
	}
	switch {
	case !isStrong(c.PublicKey):
		return errors.New("needs an RSA key of 2048 to 8192 bits, or an ECDSA key on P-256, P-384 or P-521")
	case !slices.Contains(strong, c.SignatureAlgorithm):
		return fmt.Errorf("is signed with %s; it needs RSA or ECDSA with SHA-256 or better", c.SignatureAlgorithm)
	case !isStrictDER(c.Raw):
		return errors.New("isn't valid DER")
	}
	return nil
}

func isStrong(key crypto.PublicKey) bool {
	switch key := key.(type) {
	case *rsa.PublicKey:
		return key.N.BitLen() >= 2048 && key.N.BitLen() <= 8192
	case *ecdsa.PublicKey:
		return key.Params().BitSize >= 256
	}
	return false
}

// attributeSET is a relative distinguished name. Package asn1 encodes a type whose name ends with SET as a set.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// isStrictDER reports whether a certificate has no extra bytes. Package x509 ignores extra bytes in many places, but OpenSSL doesn't.
func isStrictDER(der []byte) bool {
	var c struct {
		Signed struct {
			Version   int `asn1:"optional,explicit,default:0,tag:0"`
			Serial    *big.Int
			Algorithm pkix.AlgorithmIdentifier
			Issuer    []attributeSET
			Validity  struct{ NotBefore, NotAfter asn1.RawValue }
			Subject   []attributeSET
			Key       struct {
				Algorithm pkix.AlgorithmIdentifier
				Bits      asn1.BitString
			}
			Extensions []pkix.Extension `asn1:"optional,explicit,tag:3"`
		}
		Algorithm pkix.AlgorithmIdentifier
		Signature asn1.BitString
	}
	if _, err := asn1.Unmarshal(der, &c); err != nil {
		return false
	}
	for _, parameters := range []asn1.RawValue{c.Algorithm.Parameters, c.Signed.Key.Algorithm.Parameters} {
		isPlain := parameters.FullBytes == nil || bytes.Equal(parameters.FullBytes, asn1.NullBytes)
		if !isPlain && parameters.Tag != asn1.TagOID && parameters.Tag != asn1.TagSequence {
			return false
		}
	}
	again, err := asn1.Marshal(c)
	return err == nil && bytes.Equal(again, der)
}
