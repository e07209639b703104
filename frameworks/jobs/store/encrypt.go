package store

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

// A scheduler encrypts whole entries and snapshots as it writes them to disk. That way, it can't miss a field that
// holds a secret, and each scheduler can change its key independently. Between schedulers, TLS protects the data.
//
// When the encryption key changes, the scheduler copies the store to a new folder, which then replaces the old folder.
// Encrypting in place would leave old data in the database's free pages. These are the folders in data_dir:
const (
	storeDir    = "store"
	copyDir     = "store.encrypting"
	replacedDir = "store.replaced"
	// keyIDFile holds the ID of the key that a store folder is encrypted with. It's written last, so it also marks a copy as complete.
	keyIDFile = "key-id"
)

// keyID returns the ID of the key that encrypts a store's folder, or "" if the folder isn't encrypted.
func keyID(dataDir, name string) string {
	id, _ := os.ReadFile(filepath.Join(dataDir, name, keyIDFile)) // if the file is unreadable, so is the store
	return string(id)
}

// Check returns an error if the store in dataDir needs a key that isn't in k. It only reads, so it's safe while a scheduler runs.
func (k Keys) Check(dataDir string) error {
	if id := keyID(dataDir, storeDir); id != "" {
		if _, err := k.find(id); err != nil {
			return fmt.Errorf("open %s: %w", dataDir, err)
		}
	}
	return nil
}

// finishCopy completes or rolls back the store copy that folder.encrypt started. It also works after a crash.
func finishCopy(dataDir string) error {
	in := func(name string) string { return filepath.Join(dataDir, name) }
	if _, err := os.Lstat(in(storeDir)); errors.Is(err, os.ErrNotExist) && keyID(dataDir, copyDir) != "" {
		if err := os.Rename(in(copyDir), in(storeDir)); err != nil {
			return err
		}
	}
	if _, err := os.Lstat(in(replacedDir)); err != nil {
		return os.RemoveAll(in(copyDir))
	}
	if keyID(dataDir, storeDir) == "" {
		return fmt.Errorf("%s hasn't been replaced: move it back to %s", in(replacedDir), in(storeDir))
	}
	if err := atomicfile.SyncDir(dataDir); err != nil {
		return err
	}
	return os.RemoveAll(in(replacedDir))
}

// encrypt encrypts the whole store with the first key. Call it before anything is written.
func (f *folder) encrypt() error {
	o, dir := f.options, f.db.dir
	if len(o.Keys) == 0 || keyID(o.Dir, storeDir) == o.Keys[0].id {
		return nil
	}
	if info, err := os.Lstat(dir); err == nil && !info.IsDir() {
		return fmt.Errorf("encrypt %s: it's a link; put the folder in its place, or make data_dir the link", dir)
	}
	if err := f.copyTo(filepath.Join(o.Dir, copyDir)); err != nil {
		return errors.Join(fmt.Errorf("encrypt %s: %w", dir, err), finishCopy(o.Dir))
	}
	err := f.db.Close() // Windows can't move open files
	if err == nil {
		err = os.Rename(dir, filepath.Join(o.Dir, replacedDir))
	}
	if err = cmp.Or(err, finishCopy(o.Dir)); err != nil {
		return fmt.Errorf("encrypt %s: %w", dir, err)
	}
	o.Log.Info("store encrypted", "key", o.Keys[0].id)
	return f.open(dir)
}

// stableKeys lists the entries in the database's stable store. The first two belong to this package, and the rest belong to Raft.
var stableKeys = []string{"id", "group", "CurrentTerm", "LastVoteTerm", "LastVoteCand"}

func (f *folder) copyTo(dir string) (err error) {
	to := &folder{options: f.options}
	if err := to.open(dir); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, to.db.Close()) }()
	for _, key := range stableKeys {
		if value := f.get(key); value != "" {
			err = cmp.Or(err, to.db.Set([]byte(key), []byte(value)))
		}
	}
	if err := cmp.Or(err, f.copyLog(to), f.copySnapshot(to)); err != nil {
		return err
	}
	return cmp.Or(to.db.writeFile(filepath.Join(dir, keyIDFile), []byte(f.options.Keys[0].id)), atomicfile.SyncDir(f.options.Dir))
}

func (f *folder) copyLog(to *folder) error {
	const batchSize = 256
	first, err := f.db.FirstIndex()
	last, other := f.db.LastIndex()
	err = cmp.Or(err, other)
	var batch []*raft.Log
	for index := first; index <= last && err == nil; index++ {
		entry := &raft.Log{}
		if err := f.db.GetLog(index, entry); err == nil {
			batch = append(batch, entry)
		} else if !errors.Is(err, raft.ErrLogNotFound) { // skip missing entries: the log can have a gap that a snapshot covers
			return err
		}
		if len(batch) == batchSize || index == last {
			err, batch = to.db.StoreLogs(batch), nil
		}
	}
	return err
}

func (f *folder) copySnapshot(to *folder) error {
	all, err := f.snapshots.List()
	if err != nil || len(all) == 0 {
		return err
	}
	meta, content, err := f.snapshots.Open(all[0].ID)
	if err != nil {
		return err
	}
	defer content.Close()
	sink, err := to.snapshots.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, f.unconnected())
	if err != nil {
		return err
	}
	if _, err := io.Copy(sink, content); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// encryptedSnapshots is a raft.SnapshotStore that encrypts if there is a key.
type encryptedSnapshots struct {
	raft.SnapshotStore

	keys Keys
}

// Create implements raft.SnapshotStore.
func (s encryptedSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, at, t)
	if err != nil || len(s.keys) == 0 {
		return sink, err
	}
	e, err := s.keys.encrypter(sink)
	if err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return &encryptedSink{sink, e}, nil
}

// Open implements raft.SnapshotStore. It reports the plaintext's size, because a follower checks that size against what it receives.
func (s encryptedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, file, err := s.SnapshotStore.Open(id)
	if err != nil {
		return nil, nil, err
	}
	var content io.Reader
	if content, meta.Size, err = s.keys.decrypter(file, meta.Size); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("read snapshot %s: %w", id, err), file.Close())
	}
	return meta, struct {
		io.Reader
		io.Closer
	}{content, file}, nil
}

type encryptedSink struct {
	raft.SnapshotSink

	// message is set to nil by the first Close, because Raft closes a sink twice.
	message *encrypter
}

// Write implements raft.SnapshotSink.
func (s *encryptedSink) Write(data []byte) (int, error) { return s.message.Write(data) }

// Close implements raft.SnapshotSink.
func (s *encryptedSink) Close() error {
	if message := s.message; message != nil {
		s.message = nil
		if err := message.flush(); err != nil {
			return errors.Join(err, s.Cancel())
		}
	}
	return s.SnapshotSink.Close()
}

// An encrypted backup is wrapped in JSON, because clients expect JSON. The wrapper's format number, 4, makes releases
// without encryption reject the backup. The record inside the wrapper has its own format number.
const encryptedBackup = `{"mezzo_jobs":4,"encrypted":"`

// IsEncrypted reports whether a backup is encrypted.
func IsEncrypted(backup []byte) bool { return bytes.HasPrefix(backup, []byte(encryptedBackup)) }

// Backup writes the states of all teams. They are encrypted if the store is.
func (s *Store) Backup(w io.Writer) error { return s.options.Keys.writeBackup(w, s.current.Load()) }

// BackupWithStates is like Backup, but also returns the states that it wrote, keyed by team.
func (s *Store) BackupWithStates(w io.Writer) (map[string]*job.State, error) {
	c := s.current.Load()
	return c.teams, s.options.Keys.writeBackup(w, c)
}

func (k Keys) writeBackup(w io.Writer, c *content) error {
	if len(k) == 0 {
		return c.write(w)
	}
	if _, err := io.WriteString(w, encryptedBackup); err != nil {
		return err
	}
	text := base64.NewEncoder(base64.StdEncoding, w)
	message, err := k.encrypter(text)
	if err != nil {
		return err
	}
	if err := cmp.Or(c.write(message), message.flush(), text.Close()); err != nil {
		return err
	}
	_, err = io.WriteString(w, `"}`)
	return err
}

func (k Keys) readBackup(backup []byte) (_ record, err error) {
	var outer struct {
		Encrypted []byte `json:"encrypted"`
	}
	if err = json.Unmarshal(backup, &outer); err == nil && outer.Encrypted != nil {
		backup, err = k.decrypt(outer.Encrypted)
	}
	if err != nil {
		return record{}, err
	}
	return decode(backup)
}
