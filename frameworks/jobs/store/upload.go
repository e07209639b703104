package store

import (
	"bytes"
	"io"

	"github.com/hashicorp/raft"
)

// This file has the store's helpers for uploads. The uploads themselves are stored outside the Raft log.

// Majority returns the quorum size: a majority of the voting schedulers.
func (s *Store) Majority() int {
	voters := 0
	for _, m := range s.servers() {
		if m.Suffrage == raft.Voter {
			voters++
		}
	}
	return voters/2 + 1
}

// API returns the URL of this scheduler's API.
func (s *Store) API() string { return s.options.API }

// Encrypt copies r to w, and encrypts the data if there is a key. It returns the size of the plaintext.
func (k Keys) Encrypt(w io.Writer, r io.Reader) (int64, error) {
	if len(k) == 0 {
		return io.Copy(w, r)
	}
	message, err := k.encrypter(w)
	if err != nil {
		return 0, err
	}
	size, err := io.Copy(message, r)
	if err != nil {
		return size, err
	}
	return size, message.flush()
}

// Decrypt reverses Encrypt. Given r and its length, it returns a reader for the plaintext, and the plaintext's size.
func (k Keys) Decrypt(r io.Reader, size int64) (io.Reader, int64, error) { return k.decrypter(r, size) }

// IsOutdated reports whether data that Encrypt wrote needs to be encrypted again, because it doesn't use the current (first) key.
func (k Keys) IsOutdated(r io.Reader) bool {
	start := make([]byte, len(magic)+idSize)
	_, _ = io.ReadFull(r, start) // data that is too short for a header isn't encrypted
	return len(k) > 0 && !bytes.Equal(start, []byte(magic+k[0].id))
}

// Keys returns the keys that the store is encrypted with.
func (s *Store) Keys() Keys { return s.options.Keys }
