package client

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// oldestRotated is the highest number that rotation gives to a file, as in stdout.100.
const oldestRotated = 100

// cursor is a position in a file that may be rotated. Agents don't expose a file's identity, so the cursor recognizes
// its file by the last bytes that it read.
type cursor struct {
	sandbox *Sandbox
	name    string
	age     int // the file's rotation number, or 0 for the current file
	offset  int64
	last    []byte // the bytes just before offset
	rewind  bool   // begin with the oldest rotated file
}

// start returns a cursor at the beginning of a file. For stdout and stderr, it starts in the oldest rotated file.
func (s *Sandbox) start(name string) *cursor {
	return &cursor{sandbox: s, name: name, rewind: name == "stdout" || name == "stderr"}
}

// copy writes all data after the cursor to w, up to the end of the newest file. It reports whether there was any data.
func (c *cursor) copy(ctx context.Context, w io.Writer) (moved bool, _ error) {
	const remembered = 256
	for ; ; moved = true {
		data, err := c.next(ctx)
		if err != nil || len(data) == 0 {
			return moved, err
		}
		n, err := w.Write(data)
		c.offset += int64(n)
		c.last = slices.Concat(c.last, data[max(0, n-remembered):n])
		c.last = c.last[max(0, len(c.last)-remembered):]
		if err != nil {
			return true, fmt.Errorf("write %s: %w", c.name, err)
		}
	}
}

// next returns the bytes that follow the cursor. If those bytes are in another file, it moves the cursor there.
func (c *cursor) next(ctx context.Context) ([]byte, error) {
	for {
		data, here, err := c.read(ctx, c.age)
		switch {
		case err != nil:
		case !here:
			err = c.search(ctx)
		case len(data) > 0 && c.rewind:
			if err = c.findOldest(ctx); !c.rewind {
				return data, nil
			}
		case len(data) > 0 || c.age == 0:
			return data, nil
		default: // at the end of a rotated file
			if data, here, err = c.advance(ctx); here {
				return data, err
			}
		}
		if err != nil {
			return nil, err
		}
	}
}

// read reads from the file with the given rotation number, at the cursor's offset. It also reports whether this is the cursor's file.
func (c *cursor) read(ctx context.Context, age int) (data []byte, here bool, err error) {
	data, size, err := c.sandbox.Read(ctx, c.numbered(age), c.offset-int64(len(c.last)))
	if age > 0 && leader.IsStatus(err, http.StatusNotFound) {
		return nil, false, nil
	}
	data, here = bytes.CutPrefix(data, c.last)
	return data, here && size >= c.offset, err
}

// search finds the cursor's file among the older files. If the file is gone or was emptied, the cursor restarts in the newest file.
func (c *cursor) search(ctx context.Context) error {
	oldest, err := c.oldest(ctx)
	for age := c.age + 1; age <= oldest && err == nil; age++ {
		var here bool
		if _, here, err = c.read(ctx, age); here && err == nil {
			c.age = age
			return nil
		}
		if age == oldest && err == nil { // another rotation may have added an older file during the search
			oldest, err = c.oldest(ctx)
		}
	}
	if err == nil {
		c.age, c.offset, c.last = 0, 0, nil
	}
	return err
}

// advance moves from the end of a rotated file to the next newer file, if the newer file has data. It returns false if
// the files were rotated again in the meantime.
func (c *cursor) advance(ctx context.Context) (data []byte, here bool, err error) {
	data, _, err = c.sandbox.Read(ctx, c.numbered(c.age-1), 0)
	if err != nil && !leader.IsStatus(err, http.StatusNotFound) {
		return nil, false, err
	}
	if _, here, err = c.read(ctx, c.age); err != nil || !here {
		return nil, false, err
	}
	if len(data) > 0 {
		c.age, c.offset, c.last = c.age-1, 0, nil
	}
	return data, true, nil
}

func (c *cursor) findOldest(ctx context.Context) error {
	oldest, err := c.oldest(ctx)
	if err == nil {
		c.age, c.rewind = oldest, c.age != oldest
	}
	return err
}

// oldest returns the number of the oldest rotated file, which is the highest number, or 0 if there are no rotated files.
// One number can be missing briefly during a rotation, so the search doesn't stop until two numbers in a row are missing.
func (c *cursor) oldest(ctx context.Context) (oldest int, _ error) {
	const beyondEnd = 1 << 40
	for age := 1; age <= min(oldest+2, oldestRotated); age++ {
		if _, _, err := c.sandbox.Read(ctx, c.numbered(age), beyondEnd); err == nil {
			oldest = age
		} else if !leader.IsStatus(err, http.StatusNotFound) {
			return 0, err
		}
	}
	return oldest, nil
}

func (c *cursor) numbered(age int) string {
	if age == 0 {
		return c.name
	}
	return fmt.Sprint(c.name, ".", age)
}
