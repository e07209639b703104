//go:build linux

package fill

import (
	"bufio"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// The record is a file in the volume, so that it follows the volume through moves, exports and backups.
const (
	recordFile  = ".mezzo-files"
	intentFile  = ".mezzo-files.next" // the record that holds once the current update is complete
	scratchFile = ".mezzo-files.tmp"

	recordHeader = "mezzo files 1 "
	maxRecord    = 128 << 20
)

// record is what a volume's seeds have brought: the base of the next merge. In a file, each entry is five numbers and
// a name, separated by spaces. The header and the entries end with a zero byte.
type record struct {
	deployed int64 // the Order.Deployed of the last seed
	files    listing
}

// load reads a record. Its files are nil if it's missing or damaged.
func (u *update) load(name string) record {
	file, _, err := u.openRegular(name, os.O_RDONLY)
	if err != nil {
		return record{}
	}
	defer file.Close() //nolint:errcheck // only read
	in := bufio.NewReader(io.LimitReader(file, maxRecord))
	header, _ := in.ReadSlice(0)
	deployed, found := strings.CutPrefix(strings.TrimSuffix(string(header), "\x00"), recordHeader)
	for files := (listing{}); found; {
		line, err := in.ReadSlice(0)
		if len(line) == 0 && errors.Is(err, io.EOF) {
			return record{number(deployed), files}
		}
		f := strings.SplitN(strings.TrimSuffix(string(line), "\x00"), " ", 6)
		if found = err == nil && len(f) == 6 && filepath.IsLocal(f[5]) && f[5] == filepath.Clean(f[5]) && f[5] != "."; found {
			files[f[5]] = entry{number(f[0]), number(f[1]), number(f[2]), number(f[3]), number(f[4])}
		}
	}
	return record{}
}

// save stores a record atomically and durably.
func (u *update) save(r record, name string) error {
	if err := u.volume.RemoveAll(scratchFile); err != nil {
		return err
	}
	file, err := u.volume.OpenFile(scratchFile, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) // a web server must not show it
	if err != nil {
		return err
	}
	out := bufio.NewWriter(file) // Flush reports the errors of all writes
	_, _ = out.WriteString(recordHeader + strconv.FormatInt(r.deployed, 10) + "\x00")
	for name, e := range r.files {
		for _, n := range [...]int64{e.size, e.checksum, e.flags, e.brought, e.before} {
			_, _ = out.Write(append(strconv.AppendInt(out.AvailableBuffer(), n, 10), ' '))
		}
		_, _ = out.WriteString(name + "\x00")
	}
	if err := errors.Join(out.Flush(), unlessRefused(file.Chown(u.uid, u.gid)), file.Sync(), file.Close()); err != nil {
		return err
	}
	return errors.Join(u.volume.Rename(scratchFile, name), u.top.Sync())
}

// recover returns the volume's record. After an interrupted update, it first adds the changes that were made, which
// would otherwise look like a task's. The caller's merge then completes the update, or undoes it.
func (u *update) recover() (record, error) {
	last, intent := u.load(recordFile), u.load(intentFile)
	if intent.files == nil || last.files == nil {
		return last, nil
	}
	v := u.newView()
	for name, e := range last.files {
		if intent.files[name].checksum != e.checksum && v.matches(name, entry{}) {
			delete(last.files, name)
		}
	}
	for name, e := range intent.files {
		if u.inPlace && u.has(draft+"/"+name) {
			_ = u.rewrite(name) // the file may be half written; if it stays so, the merge reports it
		}
		if e != last.files[name] && v.matches(name, e) {
			last.files[name] = e
		}
	}
	if err := u.save(last, recordFile); err != nil {
		return last, err
	}
	return last, errors.Join(u.volume.Remove(intentFile), u.volume.RemoveAll(draft))
}
