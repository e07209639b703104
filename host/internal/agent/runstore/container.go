package runstore

import "github.com/mezzo-cluster/mezzo/host/internal/agent/record"

// ContainerStore stores records of containers in a Store. It implements containerizer.Store.
type ContainerStore struct {
	store *Store
	key   func(id string) string
}

// Containers returns the part of the store that belongs to the containerizer.
func (s *Store) Containers() ContainerStore { return ContainerStore{s, record.CheckpointKey} }

// Launched returns the part of the store with the containers that clients have launched.
func (s *Store) Launched() ContainerStore { return ContainerStore{s, record.LaunchedKey} }

// Put stores a container's record.
func (c ContainerStore) Put(id string, rec []byte) error {
	if rec == nil {
		rec = []byte{}
	}
	return c.store.Append(record.Op{Key: c.key(id), Value: rec})
}

// Delete deletes a container's record. It's no error if there is none.
func (c ContainerStore) Delete(id string) error {
	return c.store.Append(record.Op{Key: c.key(id)})
}
