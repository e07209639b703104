package rotate

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// maxLinks is how many rotations a client may miss. A master's chain also serves as a client's, which may have 8 certificates.
const maxLinks = 5

// The files in a rotation's folder. The CA's key is there only until the rotation has finished.
const keyFile, backupFile, secretCAFile = "cluster.key", "cluster.backup", "unfinished.json"

// keys are the new keys, and what derives from them.
type keys struct {
	key string
	ca  certificate.CA
	// clusterCA signs the masters' certificates, and agentCA the agents'.
	clusterCA, agentCA *x509.Certificate
}

// Path returns the path of a file in the rotation's folder. The client of Run must trust the CAs in bootstrap.CAFile.
func (r *Rotation) Path(name string) string {
	return filepath.Join(r.Dir, "cluster-keys-"+r.state.ID, name)
}

// createKeys saves a new cluster key and a new CA on this machine.
func (r *Rotation) createKeys() error {
	ca, _, err := bootstrap.NewCA(time.Now(), clusterca.Lineage(r.currentCA))
	if err != nil {
		return fmt.Errorf("create a CA: %w", err)
	}
	data, _ := json.Marshal(ca) //nolint:gosec // only its owner can read the file; can't fail
	r.state.ID, r.state.Phase = time.Now().Format("20060102-")+strings.ToLower(rand.Text()[:6]), accepting
	for name, content := range map[string][]byte{keyFile: bootstrap.NewClusterKey(), secretCAFile: data} {
		if err := certificate.Save(r.Path(name), content); err != nil {
			return fmt.Errorf("save the new key: %w", err)
		}
	}
	if err := atomicfile.SyncDir(r.Dir); err != nil {
		return fmt.Errorf("save the new key: %w", err)
	}
	return r.openKeys()
}

// openKeys reads what createKeys has saved.
func (r *Rotation) openKeys() error {
	key, keyErr := os.ReadFile(r.Path(keyFile))
	ca, caErr := os.ReadFile(r.Path(secretCAFile))
	authority, err := join.Open(join.Config{KeyFile: r.Path(keyFile)})
	if err := cmp.Or(keyErr, caErr, err); err != nil {
		return err
	}
	if err := json.Unmarshal(ca, &r.ca); err != nil {
		return err
	}
	r.key, r.agentCA = strings.TrimSpace(string(key)), authority.CAs()[0]
	r.clusterCA, err = x509.ParseCertificate(r.ca.Certificate)
	return err
}

// saveCAs writes the new CA and some others to the folder.
func (r *Rotation) saveCAs(others ...*x509.Certificate) error {
	return certificate.Save(r.Path(bootstrap.CAFile), append(certificate.Bundle(r.clusterCA), certificate.Bundle(others...)...))
}

// backUp makes a backup, and checks that it opens with the new key. It returns the CA in it, which no API would send.
func (r *Rotation) backUp(ctx context.Context) (ca certificate.CA, version uint64, _ error) {
	err := r.d.Retry(ctx, func(context.Context) error { // a backup may take longer than one try may
		_, err := machine.Backup(ctx, r.d.Client(), r.Path(backupFile))
		return err
	})
	if err != nil {
		return ca, 0, err
	}
	return machine.Source{File: r.Path(backupFile), KeyFile: r.Path(keyFile)}.CA()
}

// storeCA stores the new CA in the registry, where the masters find it.
func (r *Rotation) storeCA(ctx context.Context) error {
	old, version, err := r.backUp(ctx)
	if err != nil || slices.Equal(old.Certificate, r.ca.Certificate) {
		return err
	}
	next := r.ca
	if !r.state.Compromised {
		link, err := linkTo(r.clusterCA, old)
		if err != nil {
			return fmt.Errorf("sign the new CA with the old one: %w", err)
		}
		next.Links = append([][]byte{link}, old.Links[:min(len(old.Links), maxLinks-1)]...)
	}
	data, _ := json.Marshal(next) //nolint:gosec // it goes into a private document, and can't fail
	change := document.Change{Key: join.CAKey, Replaces: version, Audience: document.Private, Data: data}
	return r.d.Retry(ctx, func(ctx context.Context) error {
		_, err := r.documents().Write(ctx, "replace the cluster's CA", change)
		if errors.Is(err, document.ErrConflict) { // an earlier try may have worked, and the caller checks the masters
			return nil
		}
		return err
	})
}

func linkTo(next *x509.Certificate, old certificate.CA) ([]byte, error) {
	cert, certErr := x509.ParseCertificate(old.Certificate)
	key, keyErr := x509.ParsePKCS8PrivateKey(old.Key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	return x509.CreateCertificate(rand.Reader, next, cert, next.PublicKey, key)
}
