// Package document describes shared documents: small, versioned values that the masters store in their registry and distribute
// to the cluster's machines. Writers use compare-and-swap. Readers watch for updates, and get only what has changed.
//
// It imports only the standard library.
package document

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
)

// MaxSize is the maximum size of a document's data, in bytes.
const MaxSize = 4 << 20

// Host is the Key.Owner of the documents that Mezzo itself interprets, such as the logins. Any other owner is a plugin's name.
const Host = "mezzo"

// ErrConflict means that a document no longer has the version that its writer expected. Read it again, and repeat the change.
var ErrConflict = errors.New("the document has changed since it was read")

// Audience says which machines get a document.
type Audience string

const (
	// Cluster documents are on the masters, and on each agent that has a reader for them.
	Cluster Audience = "cluster"
	// Masters documents never reach an agent.
	Masters Audience = "masters"
	// Private documents, such as private keys, never reach an agent or a client of the API, and are encrypted in backups.
	Private Audience = "private"
)

// Key identifies a document.
type Key struct {
	Owner string `json:"owner"`
	// Name can have several parts, separated by slashes.
	Name string `json:"name"`
}

// String returns OWNER/NAME.
func (k Key) String() string { return k.Owner + "/" + k.Name }

const maxKey = 200

var (
	ownerFormat = regexp.MustCompile(`^\w[\w.-]*$`)
	nameFormat  = regexp.MustCompile(`^\w[\w.-]*(/\w[\w.-]*)*$`)
)

// Validate returns an error if the key is too long or malformed.
func (k Key) Validate() error {
	if len(k.String()) > maxKey {
		return fmt.Errorf("a document's owner and name can have at most %d characters", maxKey)
	}
	if !ownerFormat.MatchString(k.Owner) || !nameFormat.MatchString(k.Name) {
		return fmt.Errorf("invalid document %q: use letters, digits, dots, dashes and underscores, and slashes between the parts of the name", k)
	}
	return nil
}

// Document is one version of a shared document. Its Data is shared between readers and must not be modified.
type Document struct {
	Key

	// Version increases with each change, and is never 0. Restoring a backup can lower it, so use Revision to tell
	// whether two machines have the same content.
	Version  uint64   `json:"version"`
	Audience Audience `json:"audience"`
	Data     []byte   `json:"data"`
}

// Revision returns a short hash of the data. It returns "" for the zero Document, which represents a missing document.
func (d Document) Revision() string {
	if d.Version == 0 {
		return ""
	}
	sum := sha256.Sum256(d.Data)
	return hex.EncodeToString(sum[:8])
}

// Change creates, replaces or deletes a document.
type Change struct {
	Key

	// Replaces is the version that the writer has read, or 0 if the document didn't exist.
	Replaces uint64   `json:"replaces"`
	Audience Audience `json:"audience,omitempty"`
	Data     []byte   `json:"data,omitempty"`
	Delete   bool     `json:"delete,omitempty"`
}

// Validate returns an error if the change is invalid. It doesn't check the document's version.
func (c Change) Validate() error {
	switch err := c.Key.Validate(); {
	case err != nil || c.Delete:
		return err
	case c.Audience != Cluster && c.Audience != Masters && c.Audience != Private:
		return fmt.Errorf("the audience of document %s must be %s, %s or %s", c.Key, Cluster, Masters, Private)
	case len(c.Data) > MaxSize:
		return fmt.Errorf("document %s has %d bytes, and the limit is %d", c.Key, len(c.Data), MaxSize)
	}
	return nil
}

// Writer changes documents.
type Writer interface {
	// Write applies all of the changes or none, and returns the documents' new version. It returns ErrConflict if a
	// document's current version differs from its change's Replaces field.
	Write(ctx context.Context, changes ...Change) (version uint64, err error)
}

// Update tells a reader what has changed since the previous update.
type Update struct {
	// Complete is set if Put lists all of the reader's documents, as in the first update. The reader must then drop any other documents.
	Complete bool
	Put      []Document
	Removed  []Key
}

// Empty reports whether the update changes nothing.
func (u Update) Empty() bool { return !u.Complete && len(u.Put)+len(u.Removed) == 0 }
