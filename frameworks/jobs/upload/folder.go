// Package upload stores the folders that users send with their jobs. Each upload is an archive, named by its digest and
// kept in its team's folder. Uploads are too large for the Raft log, so the leader copies an upload to a majority of
// the schedulers before it accepts a job that uses it. The other schedulers fetch missing uploads in the background, or
// on demand. The blobs of a team's images are uploads, too; see ImagesOf.
//
// The only scheduler packages that it imports are job and store.
package upload

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

const (
	// grace is how long an unused upload is kept after it was last sent or requested. A team that is out of room gets only shortGrace.
	grace      = time.Hour
	shortGrace = time.Minute
	// minCharge is the least quota that an upload uses, however small it is. That way, the quota also limits the number of files.
	minCharge = 64 << 10
	partial   = "partial-"
	gzipMagic = "\x1f\x8b"
	anySize   = 1 << 62
)

// Folder holds one scheduler's copies of the uploads. Set its fields, and call Recover. It's then safe for concurrent use.
type Folder struct {
	Dir  string
	Keys store.Keys
	// MaxSize limits the size of one upload. Quota limits the total size of a team's uploads.
	MaxSize, Quota int64
	// ImageQuota limits the total size of a team's images.
	ImageQuota int64
	// Used returns the digests of the uploads that a team must keep. When it's called with ImagesOf(team),
	// it returns the digests of the image manifests to keep instead.
	Used func(team string) map[string]bool
	// History returns the uploads or manifests of a team's stored versions, oldest first. They're kept while there is room.
	History func(team string) []job.Former
	// Disk returns how many bytes are free on Dir's disk, and how many other programs need. If it's nil, only the quotas apply.
	Disk func() (free, margin int64)

	accounts sync.Map // *account, by the team's name
	// manifests caches the manifests read since the last sweep, by path.
	manifests sync.Map
}

// account is a per-team lock, held while the team's files are counted, deleted, or protected from deletion.
type account struct {
	sync.Mutex

	// arriving is the number of bytes reserved by unfinished uploads.
	arriving int64
}

func (f *Folder) lock(team string) *account {
	found, _ := f.accounts.LoadOrStore(team, &account{})
	a := found.(*account) //nolint:forcetypeassert // the map holds only *account values
	a.Lock()
	return a
}

func (f *Folder) dir(team string) string { return filepath.Join(f.Dir, url.PathEscape(team)) }

// path returns an upload's file path. The digest must be valid. Its colon is replaced, because Windows forbids colons in file names.
func (f *Folder) path(team, digest string) string {
	return filepath.Join(f.dir(team), strings.Replace(digest, ":", "-", 1))
}

func digestOf(file string) string { return strings.Replace(file, "-", ":", 1) }

// teams returns the teams that have ever had an upload.
func (f *Folder) teams() (names []string) {
	entries, _ := os.ReadDir(f.Dir) // the folder doesn't exist until the first upload
	for _, e := range entries {
		if name, err := url.PathUnescape(e.Name()); err == nil && e.IsDir() {
			names = append(names, name)
		}
	}
	return names
}

// Recover deletes partial files left by a crash, and re-encrypts the uploads with the current key. It continues after errors.
func (f *Folder) Recover() (errs error) {
	for _, team := range f.teams() {
		entries, err := os.ReadDir(f.dir(team))
		errs = errors.Join(errs, err)
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), partial) {
				errs = errors.Join(errs, os.Remove(filepath.Join(f.dir(team), e.Name())))
			} else if err := f.reencrypt(team, digestOf(e.Name())); err != nil {
				errs = errors.Join(errs, fmt.Errorf("encrypt upload %s of team %s: %w", e.Name(), team, err))
			}
		}
	}
	return errs
}

func (f *Folder) reencrypt(team, digest string) error {
	file, err := os.Open(f.path(team, digest))
	if err != nil {
		return err
	}
	outdated := f.Keys.IsOutdated(file)
	if err := file.Close(); err != nil || !outdated {
		return err
	}
	content, size, err := f.Open(team, digest)
	if err != nil {
		return err
	}
	temp, err := f.writeTemp(team, digest, size, content)
	_ = content.Close() // close before installing the new file, because Windows can't replace an open file
	if err != nil {
		return err
	}
	return f.install(temp, team, digest)
}

// Open returns an upload and its size. The error is fs.ErrNotExist if this scheduler doesn't have it.
func (f *Folder) Open(team, digest string) (io.ReadCloser, int64, error) {
	file, err := os.Open(f.path(team, digest))
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	content, size, err := f.Keys.Decrypt(file, info.Size())
	if err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	return struct {
		io.Reader
		io.Closer
	}{content, file}, size, nil
}

// Keep reports whether this scheduler has an upload. If so, its grace period starts again.
func (f *Folder) Keep(team, digest string) bool {
	defer f.lock(team).Unlock()
	return os.Chtimes(f.path(team, digest), time.Time{}, time.Now()) == nil
}

// Put stores an upload and syncs it to disk, if its content matches digest and size. It leaves no partial file after an error.
func (f *Folder) Put(team, digest string, size int64, content io.Reader) error {
	release, err := f.reserve(team, digest, size)
	if err != nil {
		return err
	}
	defer release()
	temp, err := f.writeTemp(team, digest, size, &diskReader{Reader: content, folder: f, team: team, size: size, remaining: size})
	if err != nil {
		return err
	}
	return f.install(temp, team, digest)
}

func (f *Folder) writeTemp(team, digest string, size int64, content io.Reader) (name string, err error) {
	if err := os.MkdirAll(f.dir(team), 0o700); err != nil {
		return "", err
	}
	file, err := os.CreateTemp(f.dir(team), partial)
	if err != nil {
		return "", err
	}
	if err = f.write(file, team, digest, size, content); err == nil {
		err = file.Sync()
	}
	if err = cmp.Or(err, file.Close()); err != nil {
		return "", errors.Join(err, os.Remove(file.Name()))
	}
	return file.Name(), nil
}

func (f *Folder) write(w io.Writer, team, digest string, size int64, content io.Reader) error {
	hash := sha256.New()
	r := bufio.NewReader(io.TeeReader(io.LimitReader(content, size+1), hash))
	if start, err := r.Peek(len(gzipMagic)); err == nil && string(start) != gzipMagic && !isImages(team) {
		return fmt.Errorf("%w: an upload must be a tar archive, compressed with gzip", job.ErrInvalid)
	}
	got, err := f.Keys.Encrypt(w, r)
	switch {
	case err != nil:
		return fmt.Errorf("store the upload after %d of %d bytes: %w", got, size, err)
	case got != size:
		return fmt.Errorf("%w: the upload doesn't have the %d bytes that were announced; send it again", job.ErrInvalid, size)
	case fmt.Sprintf("sha256:%x", hash.Sum(nil)) != digest:
		return fmt.Errorf("%w: the upload doesn't match its digest; send it again", job.ErrInvalid)
	}
	return nil
}

func (f *Folder) install(temp, team, digest string) error {
	if err := os.Rename(temp, f.path(team, digest)); err != nil {
		return errors.Join(err, os.Remove(temp))
	}
	return errors.Join(atomicfile.SyncDir(f.dir(team)), atomicfile.SyncDir(f.Dir), atomicfile.SyncDir(filepath.Dir(f.Dir))) // the folders may be new
}

// Check returns an error if a team can't add an upload of the given size.
func (f *Folder) Check(team, digest string, size int64) error {
	if isImages(team) && size > f.ImageQuota {
		return noRoom(team, f.Limits(team).Used, f.ImageQuota, size)
	}
	if !isImages(team) && size > f.MaxSize {
		return rest.NewError(http.StatusRequestEntityTooLarge, fmt.Sprintf("the upload has %s, and the limit is %s; leave files out with "+
			".gitignore, or ask an operator to raise the scheduler's max_upload_mib", job.MiB(size), job.MiB(f.MaxSize)))
	}
	release, err := f.reserve(team, digest, size)
	if err != nil {
		return err
	}
	release()
	return f.ensureDisk(team, size, size)
}

// reserve sets aside quota for an upload. An upload that the team must keep may exceed the quota, because peers already accepted it.
func (f *Folder) reserve(team, digest string, size int64) (release func(), _ error) {
	a, charge, quota := f.lock(team), max(size, minCharge), f.quota(team)
	defer a.Unlock()
	used, _ := f.withBlobs(team, f.Used(team)) // if it's incomplete, the quota applies to more
	taken := f.taken(team)
	if over := taken + a.arriving + charge - quota; over > 0 {
		taken -= drop(f.spareFiles(team), over, minCharge)
	}
	if taken+a.arriving+charge > quota && (!used[digest] || a.arriving > quota) {
		return nil, noRoom(team, taken+a.arriving, quota, size)
	}
	a.arriving += charge
	return func() {
		defer f.lock(team).Unlock()
		a.arriving -= charge
	}, nil
}

func (f *Folder) quota(team string) int64 {
	if isImages(team) {
		return f.ImageQuota
	}
	return f.Quota
}

func noRoom(name string, taken, quota, size int64) error {
	team, isImages := strings.CutSuffix(name, imagesSuffix)
	kind, remove := "uploads", "old jobs with `mezzo job stop --purge` and wait a minute,"
	if isImages {
		kind, remove = "images", "tags with `mezzo image remove`, or "+remove
	}
	return rest.NewError(http.StatusRequestEntityTooLarge, fmt.Sprintf("the %s of team %s take %s of %s, so %s more don't fit; "+
		"remove %s or ask an operator to raise the scheduler's team_%[1]s_mib",
		kind, team, job.MiB(taken), job.MiB(quota), job.MiB(size), remove))
}

// Limits returns a team's upload limits and current usage.
func (f *Folder) Limits(team string) job.UploadLimits {
	defer f.lock(team).Unlock()
	return job.UploadLimits{MaxSize: f.MaxSize, Quota: f.quota(team), Used: f.taken(team)}
}

// Sweep deletes the uploads that no stored job version uses, once their grace period is over.
func (f *Folder) Sweep(now time.Time) {
	f.manifests.Clear()
	for _, team := range f.teams() {
		a := f.lock(team)
		used, usedErr := f.withBlobs(team, f.Used(team))
		if kept, _, err := f.withHistory(team, used); err == nil && usedErr == nil {
			f.deleteUnused(team, kept, now.Add(-grace))
		}
		a.Unlock()
	}
}

// deleteUnused deletes a team's unused uploads that were last modified before the given time. It returns the total size
// of the remaining uploads. Pass the zero time to get that size without deleting anything.
func (f *Folder) deleteUnused(team string, used map[string]bool, before time.Time) (taken int64) {
	entries, _ := os.ReadDir(f.dir(team)) // the folder doesn't exist until the first upload
	for _, e := range entries {
		info, err := e.Info()
		if err != nil || strings.HasPrefix(e.Name(), partial) {
			continue
		}
		if used[digestOf(e.Name())] || !info.ModTime().Before(before) || os.Remove(filepath.Join(f.dir(team), e.Name())) != nil {
			taken += max(info.Size(), minCharge)
		}
	}
	return taken
}

// verify checks the local copy of an upload against its digest, and deletes the copy if it's damaged. A copy larger
// than maxSize is only opened, not hashed.
func (f *Folder) verify(team, digest string, maxSize int64) error {
	content, size, err := f.Open(team, digest)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil { // keep the copy: an error such as a missing encryption key doesn't mean that it's damaged
		return fmt.Errorf("open upload %s of team %s: %w", digest, team, err)
	}
	if size > maxSize {
		return content.Close()
	}
	hash := sha256.New()
	_, err = io.Copy(hash, content)
	_ = content.Close() // the file was only read
	if _, system := errors.AsType[*fs.PathError](err); system {
		return err
	}
	if fmt.Sprintf("sha256:%x", hash.Sum(nil)) == digest {
		return nil
	}
	return errors.Join(fmt.Errorf("upload %s of team %s is damaged; deleting this scheduler's copy", digest, team), os.Remove(f.path(team, digest)))
}
