package rotate

import (
	"context"
	"crypto/ecdsa"
	"crypto/hpke"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/step"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

// Steps returns the steps that run on the machines.
func Steps() map[string]step.Func {
	return map[string]step.Func{"keys": step.JSON(changeKeys), "renew": step.JSON(renew)}
}

// keyChange tells a master's machine to bring its files to a phase.
type keyChange struct {
	ID    string `json:"id"`
	Phase phase  `json:"phase"`
	// SealedKey is the new cluster key, from seal.
	SealedKey []byte `json:"sealed_key"`
	CA        []byte `json:"ca"`
}

// oldKeysMark and a rotation's ID follow the key file's name in the name of the file with the keys that the rotation has dropped.
const oldKeysMark = ".before-"

const sealPurpose = "mezzo cluster key v1"

// seal encrypts the cluster key for the master that has a certificate. Any agent could claim to be on that master's machine.
func seal(key string, master *x509.Certificate) ([]byte, error) {
	public, ok := master.PublicKey.(*ecdsa.PublicKey)
	if !ok {
		return nil, errors.New("the master's certificate has no ECDSA key")
	}
	exchanged, err := public.ECDH()
	if err != nil {
		return nil, err
	}
	recipient, err := hpke.NewDHKEMPublicKey(exchanged)
	if err != nil {
		return nil, err
	}
	return hpke.Seal(recipient, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(sealPurpose), []byte(key))
}

func unseal(sealed []byte, keyFile string) ([]byte, error) {
	private, err := certificate.ReadKey(keyFile)
	if err != nil {
		return nil, err
	}
	exchanged, err := private.ECDH()
	if err != nil {
		return nil, err
	}
	recipient, err := hpke.NewDHKEMPrivateKey(exchanged)
	if err != nil {
		return nil, err
	}
	return hpke.Open(recipient, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(sealPurpose), sealed)
}

func changeKeys(_ context.Context, m *machine.Machine, c keyChange) (any, error) {
	key, err := unseal(c.SealedKey, filepath.Join(m.TLSDir(), bootstrap.KeyFile))
	if err != nil {
		return nil, fmt.Errorf("decrypt the new key with the key of the master's certificate: %w", err)
	}
	keys, err := listener.ReadSharedKeys(m.KeyFile())
	if err != nil || c.Phase == planning {
		return nil, err
	}
	if err := c.changeCAs(filepath.Join(m.TLSDir(), bootstrap.CAFile)); err != nil {
		return nil, err
	}
	next := []string{string(key)}
	old := slices.DeleteFunc(keys, func(k string) bool { return k == string(key) })
	switch {
	case len(old) == 0:
		return nil, nil
	case c.Phase == accepting:
		next = append(old, next...)
	case c.Phase == using:
		next = append(next, old...)
	default: // earlier backups need the old keys, so they go into a file that no daemon reads
		if err := saveKeys(m.KeyFile()+oldKeysMark+filepath.Base(c.ID), old); err != nil {
			return nil, err
		}
	}
	return nil, saveKeys(m.KeyFile(), next)
}

func saveKeys(path string, keys []string) error {
	return certificate.Save(path, []byte(strings.Join(keys, "\n")+"\n"))
}

// changeCAs adds the new CA to a file, and in the last phase removes the cluster's other CAs. Those that the operator has added stay.
func (c keyChange) changeCAs(path string) error {
	cas, err := tlsconfig.ReadCAs(path)
	if err != nil {
		return err
	}
	if c.Phase == replacingCA { // the first one counts as the cluster's CA
		return certificate.Save(path, append(certificate.Encode(c.CA), certificate.Bundle(slices.DeleteFunc(cas, isClusterCA)...)...))
	}
	cas = slices.DeleteFunc(cas, func(ca *x509.Certificate) bool { return slices.Equal(ca.Raw, c.CA) })
	return certificate.Save(path, append(certificate.Bundle(cas...), certificate.Encode(c.CA)...))
}

func isClusterCA(ca *x509.Certificate) bool {
	return strings.HasPrefix(ca.Subject.CommonName, bootstrap.CAName)
}

// renew renews the agent's certificate, and returns it.
func renew(ctx context.Context, m *machine.Machine, _ struct{}) ([]byte, error) {
	cert, err := m.RenewAgent(ctx)
	if err != nil {
		return nil, err
	}
	return cert.Raw, nil
}
