// Package textfile turns a file that a person saved into UTF-8 text. Windows programs begin such files with a byte order mark, and
// Windows PowerShell writes UTF-16. A file without a mark isn't changed, even if it isn't valid UTF-8.
//
// Don't use it for data that is meant as bytes, which may begin like a mark. It imports no other package of Mezzo.
package textfile

import (
	"bytes"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader removes the byte order mark at the start of r. If the mark is that of UTF-16, it converts the rest to UTF-8.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// Decode is NewReader for a file's content.
func Decode(data []byte) []byte {
	text, _ := io.ReadAll(NewReader(bytes.NewReader(data))) // can't fail: invalid UTF-16 becomes U+FFFD
	return text
}

// Read is os.ReadFile followed by Decode.
func Read(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	return Decode(data), err
}

// ReadArgument is like Read, but reads stdin if the path is "-".
func ReadArgument(path string, stdin io.Reader) ([]byte, error) {
	if path == "-" {
		return io.ReadAll(NewReader(stdin))
	}
	return Read(path)
}
