package runstore

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
)

// FormatVersion is the version of the files' format. Every release reads all versions up to its own.
const FormatVersion = 1

// magic is at the start of every file.
var magic = []byte("mezzorun")

// header is the first frame of every file.
type header struct {
	Version  int    `json:"version"`
	Instance string `json:"instance"` // of the work directory
	Boot     string `json:"boot"`     // of the machine
}

func (h header) encode() ([]byte, error) {
	b, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	return appendFrame(bytes.Clone(magic), b), nil
}

// readHeader returns the header and the rest of a file.
func readHeader(b []byte) (h header, rest []byte, err error) {
	if len(b) < len(magic) {
		return h, nil, errCut
	}
	if !bytes.HasPrefix(b, magic) {
		return h, nil, fmt.Errorf("not a run store file: %w", errMalformed)
	}
	payload, rest, err := nextFrame(b[len(magic):])
	if err != nil {
		return h, nil, err
	}
	if err := json.Unmarshal(payload, &h); err != nil {
		return h, nil, fmt.Errorf("header: %w", err)
	}
	if h.Version > FormatVersion {
		return h, nil, fmt.Errorf("format version %d, but this release reads only up to %d: %w", h.Version, FormatVersion, record.ErrNewerFormat)
	}
	return h, rest, nil
}
