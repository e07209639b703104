package bundles

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/open-policy-agent/opa/v1/bundle"
)

const (
	// maxSize limits a bundle, packed and unpacked, in bytes.
	maxSize = 16 << 20
	// maxSignatures limits the signatures file, in bytes. It's enough for thousands of files.
	maxSignatures = 1 << 20
	// maxValues limits the commas, objects and lists in a bundle's JSON. Each can take hundreds of bytes in memory.
	maxValues = 500_000
)

var (
	errTooLarge = fmt.Errorf("it's larger than %d MiB", maxSize>>20)
	errDelta    = errors.New("delta bundles aren't supported; publish a complete one")
)

// checkFiles rejects an archive that would use too much memory. OPA unpacks all files, and parses some, before it knows whether the
// signature covers them.
func checkFiles(archive []byte) error {
	plain, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		return err
	}
	size, values := int64(0), 0
	for files := tar.NewReader(plain); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if h.Typeflag != tar.TypeReg { // OPA skips it
			continue
		}
		if h.Size > maxSize-size { // a sparse file grows when it's unpacked
			return errTooLarge
		}
		n, err := checkFile(h, files)
		if err != nil {
			return fmt.Errorf("%.200q: %w", h.Name, err)
		}
		if size, values = size+h.Size, values+n; values > maxValues {
			return fmt.Errorf("its data has more than %d values", maxValues)
		}
	}
}

// checkFile estimates how many values OPA would parse in a file.
func checkFile(h *tar.Header, content io.Reader) (values int, _ error) {
	switch name := filepath.Base(filepath.Clean(h.Name)); {
	case name == "patch.json":
		return 0, errDelta
	case bundle.IsSignaturesFile(name) && h.Size > maxSignatures:
		return 0, fmt.Errorf("it's larger than %d MiB; use fewer files", maxSignatures>>20)
	case !bundle.IsStructuredDoc(name):
		return 0, nil
	}
	data, err := io.ReadAll(content)
	if err != nil {
		return 0, err
	}
	if !json.Valid(data) { // OPA would try YAML, whose aliases can make a short file huge
		return 0, errors.New("it isn't JSON; create the bundle with `opa build`, which converts YAML")
	}
	return bytes.Count(data, []byte(",")) + bytes.Count(data, []byte("{")) + bytes.Count(data, []byte("[")), nil
}
