// Package localca keeps a CA in a folder, and issues the machines' certificates with it, for `mezzo tls init`. The daemons don't need it.
package localca

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
)

// The files that Init writes. The CA's certificate and key are in the folder itself. Each machine has a folder in it,
// with its own certificate and key, and a copy of the CA's certificate.
const (
	CAFile    = "ca.pem"
	CAKeyFile = "ca.key"
	CertFile  = "cert.pem"
	KeyFile   = "key.pem"
)

// How long certificates are valid.
const (
	caValidity      = 10 * 365 * 24 * time.Hour
	machineValidity = 365 * 24 * time.Hour
)

// Written describes what Init has written.
type Written struct {
	Dir string `json:"dir"`
	// NewCA is false if Init used the CA that was already in the folder.
	NewCA    bool                  `json:"new_ca"`
	Machines []certificate.Machine `json:"machines"`
	Expires  time.Time             `json:"expires"`
}

// authority signs certificates.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// Init creates a folder in dir for each machine, with the machine's certificate and key, and the CA's certificate. It
// uses the CA in dir, or creates one if there is none. Init doesn't overwrite anything: if a machine's folder exists,
// it returns an error and writes nothing.
func Init(dir string, machines []certificate.Machine, now time.Time) (*Written, error) {
	for i, m := range machines {
		if err := m.Check(); err != nil {
			return nil, err
		}
		folder := filepath.Join(dir, m[0])
		if _, err := os.Lstat(folder); err == nil {
			return nil, fmt.Errorf("%s exists; to replace the certificate of %s, remove that folder first", folder, m[0])
		}
		if slices.ContainsFunc(machines[:i], func(other certificate.Machine) bool { return other[0] == m[0] }) {
			return nil, fmt.Errorf("two machines are called %s", m[0])
		}
	}
	if err := ownfolder.Make("the CA's folder", dir, 0o700); err != nil { // another user could put their own CA there
		return nil, err
	}
	ca, created, err := openAuthority(dir, now)
	if err != nil {
		return nil, err
	}
	written := &Written{Dir: dir, NewCA: created, Machines: machines, Expires: now.Add(machineValidity)}
	if ca.cert.NotAfter.Before(written.Expires) {
		written.Expires = ca.cert.NotAfter
	}
	for _, m := range machines {
		if err := ca.write(filepath.Join(dir, m[0]), m, now, written.Expires); err != nil {
			return nil, err
		}
	}
	return written, nil
}

// openAuthority reads the CA in a folder, or creates one.
func openAuthority(dir string, now time.Time) (ca *authority, created bool, err error) {
	certFile, keyFile := filepath.Join(dir, CAFile), filepath.Join(dir, CAKeyFile)
	certs, err := certificate.ReadFile(certFile)
	if errors.Is(err, fs.ErrNotExist) {
		ca, err = newAuthority(certFile, keyFile, now)
		return ca, true, err
	}
	if err != nil {
		return nil, false, err
	}
	pair, err := pemfile.KeyPair(certFile, keyFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, fmt.Errorf("read the CA's key: %w", err)
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return nil, false, fmt.Errorf("%s is not the key of %s: %w", keyFile, certFile, cmp.Or(err, errors.New("it needs ECDSA")))
	}
	for _, p := range certificate.CheckCA(certs[:1], now) {
		if !p.Soon {
			return nil, false, fmt.Errorf("%s: %w", certFile, p.Err)
		}
	}
	return &authority{certs[0], key}, false, nil
}

func newAuthority(certFile, keyFile string, now time.Time) (*authority, error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "Mezzo CA"}, IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign, NotBefore: now.Add(-certificate.ClockSkew), NotAfter: now.Add(caValidity),
	}
	ca := &authority{cert: template}
	key, der, err := ca.sign(template)
	if err != nil {
		return nil, err
	}
	if ca.cert, err = x509.ParseCertificate(der); err != nil {
		return nil, fmt.Errorf("parse the new CA certificate: %w", err)
	}
	ca.key = key
	return ca, errors.Join(writeKey(keyFile, key), writePEM(certFile, "CERTIFICATE", der, 0o644))
}

// sign creates a key and a certificate for it. If the CA has no key yet, the new key signs its own certificate.
func (ca *authority) sign(template *x509.Certificate) (key *ecdsa.PrivateKey, der []byte, err error) {
	key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("create key: %w", err)
	}
	signer := ca.key
	if signer == nil {
		signer = key
	}
	der, err = x509.CreateCertificate(rand.Reader, template, ca.cert, &key.PublicKey, signer)
	if err != nil {
		return nil, nil, fmt.Errorf("sign certificate: %w", err)
	}
	return key, der, nil
}

// write creates a machine's folder. The certificate is valid only for the listed hosts: with localhost in every one, any agent's key could pose
// as the daemons on another machine's loopback address.
func (ca *authority) write(dir string, m certificate.Machine, now, expires time.Time) error {
	key, der, err := ca.sign(m.Template(now, expires))
	if err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return errors.Join(
		writeKey(filepath.Join(dir, KeyFile), key),
		writePEM(filepath.Join(dir, CertFile), "CERTIFICATE", der, 0o644),
		writePEM(filepath.Join(dir, CAFile), "CERTIFICATE", ca.cert.Raw, 0o644))
}

func writeKey(path string, key *ecdsa.PrivateKey) error {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return fmt.Errorf("encode key: %w", err)
	}
	return writePEM(path, "PRIVATE KEY", der, 0o600)
}

// writePEM writes a new file. It returns an error if the file exists.
func writePEM(path, kind string, der []byte, mode os.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	return errors.Join(pem.Encode(f, &pem.Block{Type: kind, Bytes: der}), f.Close())
}
