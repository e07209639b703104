package machine

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/encoding/backupfile"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// Source names the files that a cluster is restored from.
type Source struct {
	// File is a backup from `mezzo cluster backup`. To restore from separate backups instead, set File to one from
	// `mezzo registry backup`, and JobsFile to one from `mezzo job scheduler backup`.
	File, JobsFile string
	// KeyFile is a copy of the cluster's key.
	KeyFile string
}

// errWrongKey means that a backup is intact, but can't be decrypted.
var errWrongKey = errors.New("the key doesn't fit: it must be the cluster.key that the masters had at the time of the backup")

// ReadRegistry returns the registry in a file from `mezzo cluster backup` or `mezzo registry backup`. Only a cluster
// backup needs the masters' key; otherwise, key can be nil. The private documents stay encrypted.
func ReadRegistry(path string, key *peer.Key) (registry.Snapshot, error) {
	data, err := backupfile.ReadPart(path, backupfile.Registry)
	switch {
	case errors.Is(err, backupfile.ErrOtherFormat):
		data, err = os.ReadFile(path)
	case err != nil:
	case key == nil:
		err = errors.New("it's encrypted, and the master has no raft_key_file")
	default:
		data, err = unseal(key, data)
	}
	if err != nil {
		return registry.Snapshot{}, err
	}
	return registry.DecodeSnapshot(data)
}

func unseal(key *peer.Key, sealed []byte) ([]byte, error) {
	data, err := key.Unseal(sealed)
	if err != nil {
		return nil, errWrongKey
	}
	return data, nil
}

// opened is a Source that has been checked and decrypted.
type opened struct {
	registry.Snapshot

	// key is the content of the key file.
	key []byte
	ca  certificate.CA
}

// open checks the backup and decrypts its registry. It doesn't change any files.
func (s Source) open() (*opened, error) {
	text, err := os.ReadFile(s.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("read --key: %w", err)
	}
	key, err := peer.NewKey(strings.Fields(string(text))...)
	if err != nil {
		return nil, fmt.Errorf("read --key %s: %w", s.KeyFile, errWrongKey)
	}
	if err := s.checkJobs(); err != nil {
		return nil, err
	}
	o := &opened{key: text}
	if o.Snapshot, err = ReadRegistry(s.File, key); err == nil {
		err = o.addPrivate(key)
	}
	if err != nil {
		return nil, fmt.Errorf("read backup %s: %w", s.File, err)
	}
	return o, nil
}

// checkJobs returns an error if the source has no backup of the jobs. Without the jobs, the scheduler would end all surviving instances.
func (s Source) checkJobs() error {
	if s.JobsFile != "" {
		if data, err := os.ReadFile(s.JobsFile); err != nil || !json.Valid(data) {
			return fmt.Errorf("read --restore-jobs %s: %w", s.JobsFile, cmp.Or(err, backupfile.ErrDamaged))
		}
		return nil
	}
	_, err := backupfile.ReadPart(s.File, backupfile.Jobs)
	if errors.Is(err, backupfile.ErrOtherFormat) {
		err = fmt.Errorf("%w, or it's damaged. If it's from `mezzo registry backup`, also pass --restore-jobs", err)
	}
	if err != nil {
		return fmt.Errorf("read backup %s: %w", s.File, err)
	}
	return nil
}

// addPrivate puts the private documents back into the state, and finds the CA among them.
func (o *opened) addPrivate(key *peer.Key) error {
	if !slices.Contains(o.Private.Names, join.CAKey.String()) || o.State.Documents.All == nil {
		return errNotFromInit
	}
	data, err := unseal(key, o.Private.Sealed)
	if err != nil {
		return err
	}
	var private []document.Document
	if err := json.Unmarshal(data, &private); err != nil {
		return fmt.Errorf("decode the private documents: %w", err)
	}
	for _, d := range private {
		o.State.Documents.All[d.Key.String()] = d
	}
	o.ca, err = caIn(o.Snapshot)
	return err
}

func caIn(backup registry.Snapshot) (ca certificate.CA, _ error) {
	if err := json.Unmarshal(backup.State.Documents.All[join.CAKey.String()].Data, &ca); err != nil {
		return ca, fmt.Errorf("decode the cluster's CA: %w", err)
	}
	return ca, nil
}

func (o *opened) fingerprint() (string, error) {
	cert, err := x509.ParseCertificate(o.ca.Certificate)
	if err != nil {
		return "", fmt.Errorf("read the cluster's CA: %w", err)
	}
	return clusterca.Fingerprint(cert), nil
}

// port returns the masters' base port (see Settings.Port), or 0 if the backup lists no masters.
func (o *opened) port() int {
	for _, member := range o.State.Members {
		return portOf(member.HTTP)
	}
	return 0
}

// moveTo edits the backup's registry, so that the machine in r will run the cluster's only master and job scheduler.
func (o *opened) moveTo(r *record, now time.Time) {
	documents := &o.State.Documents
	documents.SkipVersions(now)
	list := inJSON(replica.Schedulers, document.Masters, team.Schedulers{Schedulers: []team.Address{r.scheduler()}})
	documents.All[list.Key.String()] = document.Document{Key: list.Key, Version: documents.Version, Audience: list.Audience, Data: list.Data}
	delete(documents.All, transport.MastersKey.String()) // drop the old list of masters; the new leader writes its own
	o.dropRollout()
	clear(o.State.Members)
	for id, f := range o.State.Frameworks {
		f.Deadline = 0 // clear the old deadline: it may have passed, but the framework may have reconnected since the backup
		o.State.Frameworks[id] = f
	}
}

// Equip creates the missing certificates on a machine that replaces a master, as part of `mezzo registry restore`. It
// does nothing unless the operator has copied the old master's configuration and machine.json to this machine. The
// backup must include the private documents, because they contain the CA.
func Equip(masterFile string, backup registry.Snapshot) error {
	m, err := OfAgent(masterFile)
	if err != nil {
		return nil //nolint:nilerr // the machine was set up by hand
	}
	r, _ := m.load() // if machine.json is damaged, the `mezzo cluster` commands report that
	ca, err := caIn(backup)
	if r == nil || r.Kind != MasterKind || err != nil || bootstrap.HasCertificate(m.dataDir(agent)) {
		return nil //nolint:nilerr // without a CA, there is nothing to sign with
	}
	if err := m.makeFolders(); err != nil {
		return err
	}
	return bootstrap.Refound(m.identity(r), ca)
}
