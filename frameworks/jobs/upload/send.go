package upload

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"strings"
	"time"
)

// send responds with this scheduler's copy of an upload, or with a range of it. If the copy turns out to be damaged, the response ends
// early, and the copy is deleted.
func (g *Group) send(w http.ResponseWriter, r *http.Request, team, digest, contentType string) error {
	content, size, err := g.Open(team, digest)
	if err != nil {
		return err
	}
	if strings.Contains(r.Header.Get("Range"), ",") { // several ranges could lead backward
		r.Header.Del("Range")
	}
	w.Header().Set("Content-Type", contentType)
	checked := &checkedReader{from: content, size: size, digest: digest, hash: sha256.New()}
	http.ServeContent(w, r, "", time.Time{}, checked)
	_ = content.Close() // only read from, but Windows can't delete an open file
	if checked.err != nil {
		g.Log.Warn("cannot send an upload", "error", errors.Join(checked.err, g.verify(team, digest, anySize)))
	}
	return nil
}

// checkedReader withholds the end of a content that doesn't match its digest. It seeks by reading, so it only moves forward.
type checkedReader struct {
	from   io.Reader
	size   int64
	digest string

	hash hash.Hash
	// hashed is how many bytes have been read, and position is where the next Read begins.
	hashed, position int64
	err              error
}

// Seek implements io.Seeker, as far as http.ServeContent needs it.
func (c *checkedReader) Seek(offset int64, whence int) (int64, error) {
	c.position = offset
	if whence == io.SeekEnd {
		c.position += c.size
	}
	return c.position, nil
}

// Read implements io.Reader.
func (c *checkedReader) Read(p []byte) (n int, _ error) {
	if c.position > c.hashed {
		_, c.err = io.CopyN(c.hash, c.from, c.position-c.hashed)
	}
	if c.err == nil {
		n, c.err = io.ReadFull(c.from, p[:min(int64(len(p)), c.size-c.position)])
	}
	c.hash.Write(p[:n])
	c.position += int64(n)
	c.hashed = c.position
	if c.err == nil && c.position == c.size && fmt.Sprintf("sha256:%x", c.hash.Sum(nil)) != c.digest {
		n, c.err = 0, errors.New("it doesn't match its digest")
	}
	return n, c.err
}
