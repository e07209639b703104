// Package bolt checks the files of embedded databases (bbolt). It imports bbolt and nothing from the host.
package bolt

import (
	"fmt"
	"hash/fnv"
	"os"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"
)

// lockWait is how long Check waits for a file that another process has locked.
const lockWait = time.Millisecond

// Check reads a whole database and returns an error if the file is damaged. bbolt doesn't check its files: if one is
// damaged, it panics, or reads beyond the end of the file, which would crash the program.
//
// Check returns nil if the file doesn't exist, is in use, or isn't a database. The caller gets those errors when it
// opens the file.
func Check(path string) (err error) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return nil
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if found := recover(); found != nil {
			err = fmt.Errorf("%s is damaged: %v", path, found)
		}
	}()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, PreLoadFreelist: true, Timeout: lockWait})
	if err != nil {
		return nil
	}
	defer db.Close() //nolint:errcheck // nothing was written
	// A value may start inside the file and end beyond it, so read every byte.
	all := fnv.New32a()
	return db.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(key, value []byte) error {
				_, _ = all.Write(key) // a hash never fails
				_, _ = all.Write(value)
				return nil
			})
		})
	})
}
