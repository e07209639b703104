// Package jsonfile reads files that hold one JSON value. It imports only the standard library.
package jsonfile

import (
	"encoding/json"
	"os"
)

// Read decodes a file into value. If the file is missing, the error matches fs.ErrNotExist.
func Read(path string, value any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, value)
}
