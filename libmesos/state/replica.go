package state

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/syndtr/goleveldb/leveldb"
	"github.com/syndtr/goleveldb/leveldb/opt"
)

const (
	moveLog = "Mezzo keeps the log in ZooKeeper and can't take over Mesos's. " +
		"Make a backup with the framework, stop Mesos's replicas, move their folders away, and restore the backup"

	// metadataKey is the only LevelDB key in an empty replica, right after `mesos-log initialize`.
	metadataKey = "0000000000"
)

var levelDBFile = regexp.MustCompile(`^(CURRENT|\d+\.(ldb|sst|log))$`)

// replica is the folder in which Mesos would keep a copy of the log. Mezzo uses the folder only to tell whether a log should
// already exist. A lost log must not be mistaken for a new one, because a scheduler that finds an empty log kills its tasks.
type replica string

// open creates the folder if necessary. It fails if the folder may contain log entries that Mesos wrote.
func (r replica) open() error {
	if err := os.MkdirAll(string(r), 0o750); err != nil {
		return err
	}
	files, err := os.ReadDir(string(r))
	if err != nil || !slices.ContainsFunc(files, func(f fs.DirEntry) bool { return levelDBFile.MatchString(f.Name()) }) {
		return err
	}
	db, err := leveldb.OpenFile(string(r), &opt.Options{ReadOnly: true, Strict: opt.StrictAll})
	if err != nil {
		return fmt.Errorf("it has an unreadable replica of Mesos's log (%w); %s", err, moveLog)
	}
	defer db.Close()
	keys := db.NewIterator(nil, nil)
	defer keys.Release()
	for keys.Next() {
		if string(keys.Key()) != metadataKey {
			return errors.New("it has a replica of Mesos's log; " + moveLog)
		}
	}
	return keys.Error()
}

// mark returns the path of a marker file, which exists if this machine has written to the log.
func (r replica) mark() string { return filepath.Join(string(r), logFolder) }

func (r replica) marked() bool {
	_, err := os.Stat(r.mark())
	return !errors.Is(err, fs.ErrNotExist)
}

func (r replica) setMark(node string) error {
	return os.WriteFile(r.mark(), []byte("The log is in ZooKeeper, at "+node+".\n"), 0o600)
}
