package state

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/syndtr/goleveldb/leveldb"
	"github.com/syndtr/goleveldb/leveldb/opt"
)

// levelDB has a key for each variable.
type levelDB struct {
	db       *leveldb.DB
	swapping sync.Mutex
}

// OpenLevelDB opens or creates the database in a folder. Only one State can use it at a time.
func OpenLevelDB(folder string) (*State, error) {
	db, err := leveldb.OpenFile(folder, &opt.Options{Compression: opt.NoCompression}) // Mesos may be built without Snappy
	if err != nil {
		return nil, fmt.Errorf("open LevelDB %q: %w", folder, err)
	}
	return &State{&levelDB{db: db}}, nil
}

func (l *levelDB) read(_ context.Context, name string) (*record, error) {
	data, err := l.db.Get([]byte(name), nil)
	if errors.Is(err, leveldb.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return &record{data: data}, nil
}

func (l *levelDB) swap(ctx context.Context, name string, old *record, data []byte) error {
	l.swapping.Lock()
	defer l.swapping.Unlock()
	switch current, err := l.read(ctx, name); {
	case err != nil:
		return err
	case (current == nil) != (old == nil), current != nil && !bytes.Equal(current.data, old.data):
		return errConflict
	case data == nil:
		return l.db.Delete([]byte(name), &opt.WriteOptions{Sync: true})
	default:
		return l.db.Put([]byte(name), data, &opt.WriteOptions{Sync: true})
	}
}

func (l *levelDB) names(context.Context) (names []string, err error) {
	keys := l.db.NewIterator(nil, nil)
	defer keys.Release()
	for keys.Next() {
		names = append(names, string(keys.Key()))
	}
	return names, keys.Error()
}

func (l *levelDB) close() { _ = l.db.Close() } // every write was synced
