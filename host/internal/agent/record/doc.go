// Package record defines what an agent records while it works: key-value pairs whose values carry a format version.
// Package runstore stores them. The package imports only the standard library and internal/encoding/protofield.
package record

// Op changes one key of the run store. Operations on the same key must stay in order.
type Op struct {
	// Key may contain any characters.
	Key string
	// Value replaces the key's value. Nil deletes the key.
	Value []byte
}
