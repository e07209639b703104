package image

import (
	"cmp"
	"os"

	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
)

// A pinned request names a digest besides a tag. Its image has a description of its own, so that it outlasts the tag's next image.
// That matters most for archives, because a folder has only the latest one.

// Is reports whether the image or its index has a digest.
func (i *Image) Is(digest string) bool { return i.Digest == digest || i.Index == digest }

// tagKey returns the key of the image that the request's name has last meant.
func (r Request) tagKey() string {
	r.Pin = ""
	return r.key()
}

// keepTagged makes the image that the request's name has last meant available by its digest. That includes the request's own
// digest, if the image has it. A failure only means that the image is pulled again. The caller holds mu.
func (s *Store) keepTagged(r Request, tagKey string) {
	if s.images[tagKey] == nil {
		return
	}
	i := &Image{}
	if jsonfile.Read(s.description(tagKey), i) != nil {
		return
	}
	if !i.Is(r.Pin) {
		r.Pin = cmp.Or(i.Index, i.Digest)
	}
	if key := r.key(); s.images[key] == nil && os.Link(s.description(tagKey), s.description(key)) == nil {
		s.images[key] = i.Brief()
	}
}

// adoptTagged lets a pinned request use the image that was pulled by its tag alone, if that is the right one.
func (s *Store) adoptTagged(r Request, key string) {
	tagKey := r.tagKey()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.images[key] == nil {
		s.keepTagged(r, tagKey)
	}
}

// retag records that the name of a pinned request means its image, for tasks that give no digest. The caller holds mu.
func (s *Store) retag(r Request, i *Image) error {
	tagKey := r.tagKey()
	s.keepTagged(r, tagKey)
	if err := s.save(tagKey, i); err != nil {
		return err
	}
	s.images[tagKey] = i.Brief()
	return nil
}
