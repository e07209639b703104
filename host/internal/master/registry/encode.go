package registry

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"
)

// FormatVersion is the newest version of the registry's formats on disk, for operations and snapshots. Older versions can be
// read; newer ones return ErrNewerFormat.
const FormatVersion = 5

// ErrNewerFormat means that a newer release wrote the data on disk.
var ErrNewerFormat = errors.New("written by a newer release of mezzo")

// envelope is an operation on disk: its format, its name, and its fields.
type envelope struct {
	Version int             `json:"v"`
	Op      string          `json:"op"`
	Fields  json.RawMessage `json:"f"`
}

// marshal is json.Marshal without the escapes for HTML. They would take six bytes for each "<" in an ID that a tenant has chosen.
func marshal(v any) ([]byte, error) {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(text.Bytes(), []byte("\n")), err
}

// EncodeOp encodes an operation for the log.
func EncodeOp(op Op) ([]byte, error) {
	fields, err := marshal(op)
	if err != nil {
		return nil, fmt.Errorf("encode registry operation %s: %w", op.name(), err)
	}
	return marshal(envelope{Version: FormatVersion, Op: op.name(), Fields: fields})
}

// DecodeOp decodes an operation from the log. It returns ErrNewerFormat if this release doesn't know its version or
// name.
func DecodeOp(data []byte) (Op, error) {
	var e envelope
	if err := json.Unmarshal(data, &e); err != nil {
		return nil, fmt.Errorf("decode registry operation: %w", err)
	}
	if e.Version > FormatVersion {
		return nil, fmt.Errorf("registry operation has format %d, but this release reads up to %d: %w", e.Version, FormatVersion, ErrNewerFormat)
	}
	for _, known := range operations {
		if known.name() != e.Op {
			continue
		}
		op := reflect.New(reflect.TypeOf(known))
		if err := json.Unmarshal(e.Fields, op.Interface()); err != nil {
			return nil, fmt.Errorf("decode registry operation %s: %w", e.Op, err)
		}
		return op.Elem().Interface().(Op), nil //nolint:forcetypeassert // it has the type of an Op
	}
	return nil, fmt.Errorf("registry operation %q: %w", e.Op, ErrNewerFormat)
}

// Snapshot is a State on disk or in a backup.
type Snapshot struct {
	// Version is the format. Encode sets it.
	Version int `json:"v"`
	// Release wrote the snapshot. That release and all later ones can read it.
	Release string `json:"release,omitempty"`
	// Epoch and Taken say when a backup was made.
	Epoch uint64    `json:"epoch,omitempty"`
	Taken time.Time `json:"taken,omitzero"`
	State *State    `json:"state"`
	// Private stands for the private documents in a backup, whose State has none of them.
	Private PrivateDocuments `json:"private,omitzero"`
}

// PrivateDocuments are the private documents in a backup.
type PrivateDocuments struct {
	// Names has the OWNER/NAME of each.
	Names []string `json:"names"`
	// Sealed is their list in JSON, encrypted with the masters' key. It's empty if the masters have no key.
	Sealed []byte `json:"sealed,omitempty"`
}

// SealedBackup is a backup that is safe to store anywhere.
type SealedBackup struct {
	// Private has the OWNER/NAME of each private document.
	Private []string `json:"private_names"`
	// Sealed is the encoded Snapshot, encrypted with the masters' key.
	Sealed []byte `json:"sealed"`
}

// Encode encodes the snapshot.
func (s Snapshot) Encode() ([]byte, error) {
	s.Version = FormatVersion
	return marshal(s)
}

// DecodeSnapshot decodes a snapshot. It returns ErrNewerFormat if this release doesn't know its version.
func DecodeSnapshot(data []byte) (Snapshot, error) {
	out := Snapshot{State: NewState()}
	err := json.Unmarshal(data, &out) // it continues after fields whose type has changed
	switch s := out.State; {
	case out.Version > FormatVersion:
		return Snapshot{}, fmt.Errorf("registry snapshot has format %d, but this release reads up to %d: %w; use release %s or later",
			out.Version, FormatVersion, ErrNewerFormat, out.Release)
	case err != nil:
		return Snapshot{}, fmt.Errorf("decode registry snapshot: %w", err)
	case out.Version < 1 || s == nil || s.Agents == nil || s.Unreachable == nil || s.Gone == nil || s.Certificates == nil || s.Frameworks == nil || s.Members == nil ||
		s.Deactivated == nil || s.Machines == nil || s.Quotas == nil || s.Weights == nil || s.Hostnames == nil:
		return Snapshot{}, errors.New("decode registry snapshot: this is JSON, but not a registry")
	}
	out.State.measure()
	return out, nil
}
