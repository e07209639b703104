// Package state implements Mesos's state abstraction: named values that are only replaced by someone who has seen their latest
// version. It keeps them in ZooKeeper or LevelDB in Mesos's format, so a framework finds what it stored with Mesos's library.
//
// It also implements Mesos's replicated log, and variables on top of it. Those are in ZooKeeper, in a format of our own.
package state

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"uuid"

	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
)

// Variable is one version of a named value.
type Variable struct {
	Name    string
	Value   []byte
	version []byte
}

// errConflict means that a record may have changed since it was read.
var errConflict = errors.New("the variable has changed")

// record is an encoded variable, as it was read.
type record struct {
	data     []byte
	revision int32 // ZooKeeper's
}

// storage keeps records by name.
type storage interface {
	// read returns nil if there is no record.
	read(ctx context.Context, name string) (*record, error)
	// swap replaces what read has returned, or removes it if data is nil. After errConflict, it may or may not have happened.
	swap(ctx context.Context, name string, old *record, data []byte) error
	names(ctx context.Context) ([]string, error)
	close()
}

// State is a set of variables. It is safe for concurrent use.
type State struct{ storage storage }

// Fetch returns a variable. One that was never stored is empty.
func (s *State) Fetch(ctx context.Context, name string) (*Variable, error) {
	v, _, err := s.read(ctx, name)
	if v == nil && err == nil {
		v = &Variable{Name: name, version: newVersion()}
	}
	return v, err
}

// Store saves a variable and returns its new version. It returns nil if another version was stored since v was fetched,
// or if another writer has taken over the state's log.
func (s *State) Store(ctx context.Context, v *Variable) (*Variable, error) {
	next := &Variable{Name: v.Name, Value: v.Value, version: newVersion()}
	for {
		current, old, err := s.read(ctx, v.Name)
		switch {
		case err != nil:
			return nil, err
		case current.is(next): // only the answer to the last attempt was lost
			return next, nil
		case current != nil && !current.is(v):
			return nil, nil
		}
		if err := s.storage.swap(ctx, v.Name, old, next.encode()); err == nil {
			return next, nil
		} else if errors.Is(err, errFenced) {
			return nil, nil
		} else if !errors.Is(err, errConflict) {
			return nil, fmt.Errorf("store variable %q: %w", v.Name, err)
		}
	}
}

// Expunge removes a variable. It returns false if the variable doesn't exist, or has another version.
func (s *State) Expunge(ctx context.Context, v *Variable) (bool, error) {
	for {
		current, old, err := s.read(ctx, v.Name)
		if err != nil || !current.is(v) {
			return false, err
		}
		if err := s.storage.swap(ctx, v.Name, old, nil); err == nil {
			return true, nil
		} else if errors.Is(err, errFenced) {
			return false, nil
		} else if !errors.Is(err, errConflict) {
			return false, fmt.Errorf("expunge variable %q: %w", v.Name, err)
		}
	}
}

// Names returns the names of the stored variables, sorted.
func (s *State) Names(ctx context.Context) ([]string, error) {
	names, err := s.storage.names(ctx)
	if err != nil {
		return nil, fmt.Errorf("list variables: %w", err)
	}
	return names, nil
}

// Close releases the connection or the files.
func (s *State) Close() { s.storage.close() }

func (s *State) read(ctx context.Context, name string) (v *Variable, r *record, err error) {
	if r, err = s.storage.read(ctx, name); r != nil {
		v, err = decode(name, r.data)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read variable %q: %w", name, err)
	}
	return v, r, nil
}

func newVersion() []byte { return new(uuid.New())[:] }

func (v *Variable) is(other *Variable) bool { return v != nil && bytes.Equal(v.version, other.version) }

// encode returns a protobuf message with the name, the version and the value as fields 1 to 3.
func (v *Variable) encode() (data []byte) {
	for i, field := range [][]byte{[]byte(v.Name), v.version, v.Value} {
		data = protofield.AppendBytes(data, protofield.Number(i+1), field)
	}
	return data
}

func decode(name string, data []byte) (*Variable, error) {
	var fields [3][]byte
	f := protofield.Scan(data)
	for i := range fields {
		if !f.Next() || int(f.Number) != i+1 || f.Type != protofield.BytesType {
			return nil, errors.New("it's damaged, or another program has written it")
		}
		fields[i] = f.Value
	}
	return &Variable{Name: name, version: fields[1], Value: fields[2]}, nil
}
