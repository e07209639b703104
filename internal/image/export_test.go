package image

import "encoding/json"

// RemoveOldest is removeOldest, for tests.
func (s *Store) RemoveOldest() (string, error) { return s.removeOldest(nil) }

// MakeRoom is makeRoom, for tests.
func (s *Store) MakeRoom() error { return s.makeRoom() }

// Settle waits until all images have reached the disk.
func (s *Store) Settle() { s.settling.Wait() }

// SyncWith replaces the function that waits for the disk. Call it before the first pull.
func (s *Store) SyncWith(f func(folder string) error) { s.syncDisk = f }

// BeforeDiscarding calls f whenever the store is about to discard a layer.
func (s *Store) BeforeDiscarding(f func()) {
	s.lockLayer = func(folder string) (func(), bool) { f(); return tryLock(folder) }
}

// BeforeDecoding calls f whenever the store is about to decode a description, and says whether the store is locked.
func (s *Store) BeforeDecoding(f func(locked bool)) {
	s.decode = func(text []byte, into any) error {
		free := s.mu.TryLock()
		if free {
			s.mu.Unlock()
		}
		f(!free)
		return json.Unmarshal(text, into)
	}
}

// Store returns the store, which must be open.
func (s *Service) Store() *Store { return s.current.Store }
