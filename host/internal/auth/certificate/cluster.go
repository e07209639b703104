package certificate

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// CA is the certificate authority that a cluster uses to renew its masters' certificates. All fields are in DER.
type CA struct {
	Certificate []byte `json:"certificate"`
	Key         []byte `json:"key"`
	// Links let clients of earlier CAs find this one (see succession.Follow). The newest comes first.
	Links [][]byte `json:"links,omitempty"`
}

// Issue returns a master's certificate in PEM, followed by the links and the CA's certificate, so that clients get them in the handshake.
func (ca CA) Issue(public any, hosts Machine, now time.Time, lifetime time.Duration) ([]byte, error) {
	if err := hosts.Check(); err != nil {
		return nil, err
	}
	cert, certErr := x509.ParseCertificate(ca.Certificate)
	key, keyErr := x509.ParsePKCS8PrivateKey(ca.Key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, fmt.Errorf("read the cluster's CA: %w", err)
	}
	der, err := x509.CreateCertificate(rand.Reader, hosts.Template(now, now.Add(lifetime)), cert, public, key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate: %w", err)
	}
	chain := Encode(der)
	for _, link := range ca.Links {
		chain = append(chain, Encode(link)...)
	}
	return append(chain, Encode(ca.Certificate)...), nil
}

// Renew reissues a master's certificate if half of its lifetime has passed, or if it lacks one of the hosts. The new
// certificate keeps the old certificate's hosts. Renew also creates missing files. It reuses the private key, so that
// readers don't see a certificate and a key that don't match. Only a new CA brings a new key, since the old one may have leaked.
func (ca CA) Renew(f Files, hosts Machine, now time.Time, lifetime time.Duration) (renewed bool, err error) {
	if err := ca.addTo(f.CA); err != nil {
		return false, err
	}
	if old, err := ReadFile(f.Cert); err == nil {
		_, mismatch := tls.LoadX509KeyPair(f.Cert, f.Key)
		if !bytes.Equal(old[len(old)-1].Raw, ca.Certificate) {
			_ = os.Remove(f.Key) // if the folder is read-only, Save reports that
		} else if mismatch == nil && fresh(old[0], now, lifetime) && checkHosts(old[0], hosts) == nil {
			return false, nil
		}
		hosts = slices.Concat(hosts, hostsIn(old[0]))
	}
	key, err := OpenKey(f.Key)
	if err != nil {
		return false, err
	}
	chain, err := ca.Issue(key.Public(), hosts, now, lifetime)
	if err != nil {
		return false, err
	}
	return true, Save(f.Cert, chain)
}

// fresh reports whether the time left on a certificate is more than half of the given lifetime, and at most the whole
// lifetime. A certificate can have more time left than that if the lifetime setting was shortened or the clock was set back.
func fresh(c *x509.Certificate, now time.Time, lifetime time.Duration) bool {
	left := c.NotAfter.Sub(now)
	return left > lifetime/2 && left <= lifetime
}

func hostsIn(c *x509.Certificate) Machine {
	hosts := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// addTo adds the CA's certificate to a file, unless the file already has it.
func (ca CA) addTo(path string) error {
	others, err := textfile.Read(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	own := Encode(ca.Certificate)
	if bytes.Contains(others, own) {
		return nil
	}
	return Save(path, append(own, others...))
}

// OpenKey reads the ECDSA key in a file. If there is no such file, it creates one with a new key.
func OpenKey(path string) (*ecdsa.PrivateKey, error) {
	if key, err := ReadKey(path); !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("create key: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode key: %w", err)
	}
	return key, Save(path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

// ReadKey reads the ECDSA key in a PEM file. It skips any certificates in the file.
func ReadKey(path string) (*ecdsa.PrivateKey, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes) // skip blocks that don't parse, such as certificates
		if key, ok := parsed.(*ecdsa.PrivateKey); ok {
			return key, nil
		}
	}
	return nil, fmt.Errorf("%s holds no ECDSA key; to get a new one, remove the file", path)
}

// Encode returns a certificate in PEM.
func Encode(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// Bundle returns certificates in PEM.
func Bundle(all ...*x509.Certificate) (text []byte) {
	for _, c := range all {
		text = append(text, Encode(c.Raw)...)
	}
	return text
}

// Save writes a private file atomically, and creates its folder.
func Save(path string, data []byte) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := atomicfile.SaveBackup(path, data); err != nil {
		return err
	}
	return atomicfile.SyncDir(dir)
}
