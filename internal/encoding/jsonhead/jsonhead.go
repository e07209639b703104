// Package jsonhead reads the first fields of a JSON file, so that it doesn't matter how large a tenant has made the rest. It uses only the
// standard library.
package jsonhead

import (
	"encoding/json"
	"errors"
	"os"
)

// Read decodes the fields of the object in a file into the pointers with their names. It stops at the first field that has no pointer, and
// reports whether there is one. It doesn't check what follows.
func Read(path string, fields map[string]any) (more bool, err error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close() //nolint:errcheck // only read from
	d := json.NewDecoder(f)
	if start, err := d.Token(); start != json.Delim('{') {
		return false, errors.Join(errors.New("it is not a JSON object"), err)
	}
	for {
		token, err := d.Token()
		name, isName := token.(string)
		if !isName || fields[name] == nil {
			return isName, err
		}
		if err := d.Decode(fields[name]); err != nil {
			return false, err
		}
	}
}
