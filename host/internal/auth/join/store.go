package join

import (
	"cmp"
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

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Store names the files in which an agent keeps its certificate, key and CAs after joining.
type Store struct {
	// File has both the agent's certificate and its key, so that they can be replaced together atomically.
	File string
	// CAFile has the cluster's CAs.
	CAFile string
}

// identity is the contents of a Store. Before the agent has joined, it has only a new key.
type identity struct {
	key  any
	cert *x509.Certificate
	cas  *x509.CertPool
}

// Exists reports whether the agent has joined.
func (s Store) Exists() bool {
	_, err := os.Stat(s.File)
	return !errors.Is(err, fs.ErrNotExist)
}

// Follow makes conf use the stored certificate. The file is read for each handshake, so renewals take effect at once.
func (s Store) Follow(conf *tls.Config) {
	conf.Certificates = nil
	conf.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.pair() }
	conf.GetClientCertificate = func(wanted *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := s.pair()
		if err == nil && wanted.SupportsCertificate(pair) != nil {
			return &tls.Certificate{}, nil // send no certificate: a master's API may ask for one, but would reject the agent's
		}
		return pair, err
	}
}

func (s Store) pair() (*tls.Certificate, error) {
	pair, err := tls.LoadX509KeyPair(s.File, s.File)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w (to join again, see docs/maintenance.md#start-over-as-a-new-agent)", s.File, err)
	}
	return &pair, nil
}

func (s Store) load() (id identity, err error) {
	id.cas = x509.NewCertPool()
	if !s.Exists() {
		id.key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		return id, err
	}
	pair, err := s.pair()
	if err != nil {
		return id, err
	}
	id.key, id.cert = pair.PrivateKey, pair.Leaf
	if cas, err := textfile.Read(s.CAFile); err != nil || !id.cas.AppendCertsFromPEM(cas) {
		return id, fmt.Errorf("read %s: %w (copy the masters' ca_file there)", s.CAFile, cmp.Or(err, errors.New("it has no certificate")))
	}
	return id, nil
}

// Save checks and stores a certificate and the cluster's CAs, in DER. It writes File last, because File marks the agent as joined.
func (s Store) Save(key any, cert, clusterCAs []byte) (*x509.Certificate, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode key: %w", err)
	}
	own := append(certificate.Encode(cert), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})...)
	pair, pairErr := tls.X509KeyPair(own, own)
	cas, err := x509.ParseCertificates(clusterCAs)
	if err = cmp.Or(pairErr, err); err != nil || len(cas) == 0 {
		return nil, fmt.Errorf("check the master's response: %w", cmp.Or(err, errors.New("it has no CA")))
	}
	if err = atomicfile.Write(s.CAFile, certificate.Bundle(cas...), 0o600); err == nil {
		err = atomicfile.Write(s.File, own, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("store certificate: %w", err)
	}
	return pair.Leaf, nil
}
