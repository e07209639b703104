package upload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/container/uploaduri"
	"github.com/mezzo-cluster/mezzo/internal/encoding/backupfile"
)

// Dir returns the folder for uploads in a scheduler's data_dir.
func Dir(dataDir string) string { return filepath.Join(dataDir, "uploads") }

// ServeArchive responds with the scheduler's parts of a backup file: the store, and the uploads that its jobs use.
func (g *Group) ServeArchive(w http.ResponseWriter, r *http.Request) error {
	if len(g.Keys) == 0 {
		return fmt.Errorf("%w: the job scheduler has no encryption_key_file to encrypt the backup with", job.ErrConflict)
	}
	var jobs bytes.Buffer
	states, err := g.Store.BackupWithStates(&jobs)
	if err != nil {
		return err
	}
	uploads, err := g.gather(r.Context(), states) // do this first, because errors can't be reported once the response has begun
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", backupfile.ContentType)
	archive := backupfile.NewWriter(w)
	if err := archive.Add(backupfile.InMemory(backupfile.Jobs, jobs.Bytes())); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(uploads)) {
		if err := addFile(archive, name, uploads[name]); err != nil {
			g.Log.Warn("a backup has ended early", "part", name, "error", err)
			return err
		}
	}
	return archive.Close()
}

// gather makes sure that this scheduler has an intact copy of each upload that the teams use. The result maps each
// upload's name in the backup to its local path. The path is empty if every scheduler has lost the upload.
func (g *Group) gather(ctx context.Context, states map[string]*job.State) (map[string]string, error) {
	paths := map[string]string{}
	for owner, state := range states {
		uploads, err := g.references(ctx, owner, state)
		if err != nil {
			return nil, fmt.Errorf("back up the images of team %s: %w", owner, err)
		}
		for _, u := range uploads {
			team, digest := u.team, u.digest
			if !job.ValidDigest(digest) {
				continue
			}
			if isImages(team) { // verify here: Has doesn't hash large layers, and a damaged layer would fail the whole restore
				_ = g.verify(team, digest, anySize) // if this deletes a damaged copy, obtain fetches a new one
			}
			name := backupfile.Uploads + team + "/" + digest
			err := g.obtain(ctx, team, digest)
			if errors.Is(err, uploaduri.ErrMissing) {
				paths[name] = ""
				continue
			}
			if err == nil {
				err = g.reencrypt(team, digest) // retry, in case re-encryption failed at startup
			}
			if err != nil {
				return nil, fmt.Errorf("back up upload %s of team %s: %w", digest, team, err)
			}
			paths[name] = g.path(team, digest)
		}
	}
	g.gatherOlder(ctx, states, paths)
	return paths, ctx.Err()
}

// gatherOlder adds the files that only older versions use to the result of gather, so that rollbacks work after a restore.
func (g *Group) gatherOlder(ctx context.Context, states map[string]*job.State, paths map[string]string) {
	c := collector{Group: g}
	for owner, state := range states {
		for _, u := range c.ofAllVersions(ctx, owner, state) {
			name := backupfile.Uploads + u.team + "/" + u.digest
			if _, gathered := paths[name]; gathered {
				continue
			}
			_ = g.verify(u.team, u.digest, anySize) // if this deletes a damaged copy, has fetches a new one
			if c.has(ctx, u) && g.reencrypt(u.team, u.digest) == nil {
				paths[name] = g.path(u.team, u.digest)
			}
		}
	}
}

// addFile adds an upload's file to the backup without decrypting it.
func addFile(archive *backupfile.Writer, name, path string) error {
	if path == "" {
		return archive.Add(backupfile.InMemory(name, nil))
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return archive.Add(backupfile.Part{Name: name, Size: info.Size(), Content: file})
}

// Restore copies the uploads from a backup file into a stopped scheduler's data_dir, and checks each against its digest.
func Restore(o store.Options, path string) error {
	f := &Folder{Dir: Dir(o.Dir), Keys: o.Keys, Quota: anySize, ImageQuota: anySize, Used: func(string) map[string]bool { return nil }}
	return backupfile.EachInFile(path, func(p backupfile.Part) error {
		team, digest, isUpload := p.Upload()
		if !isUpload || p.Size == 0 {
			return nil
		}
		if err := f.restore(team, digest, p.Size, p.Content); err != nil {
			return fmt.Errorf("restore upload %.80q of team %.80q: %w", digest, team, err)
		}
		return nil
	})
}

func (f *Folder) restore(team, digest string, size int64, encrypted io.Reader) error {
	if !job.ValidDigest(digest) || !filepath.IsLocal(team) {
		return backupfile.ErrDamaged
	}
	content, size, err := f.Keys.Decrypt(encrypted, size)
	if err != nil {
		return err
	}
	return f.Put(team, digest, size, content)
}
