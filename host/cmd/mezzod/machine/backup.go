package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/encoding/backupfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// Saved describes a backup of a cluster.
type Saved struct {
	File string `json:"file"`
	// Uploads is the number of uploads in the file. LostUploads lists, as TEAM/DIGEST, the uploads that jobs use but no
	// scheduler has.
	Uploads     int      `json:"uploads"`
	LostUploads []string `json:"lost_uploads,omitempty"`
}

// Backup saves a running cluster to a file, which it replaces atomically. The client must be logged in as an administrator.
func Backup(ctx context.Context, c *client.Client, path string) (Saved, error) {
	saved := Saved{File: path}
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return saved, fmt.Errorf("%s is not a regular file", path)
	}
	partial, err := createPartial(path)
	if err != nil {
		return saved, fmt.Errorf("save backup: %w", err)
	}
	err = atomicfile.StreamThrough(partial, path, func(w io.Writer) error { return saved.write(ctx, c, w) })
	if err != nil {
		return saved, fmt.Errorf("%w. %s is unchanged", err, path)
	}
	return saved, atomicfile.SyncDir(filepath.Dir(path))
}

// createPartial returns a new, locked temporary file next to path. It also removes any such files left over from interrupted backups.
func createPartial(path string) (*os.File, error) {
	dir, prefix := filepath.Dir(path), "."+filepath.Base(path)+".partial-"
	entries, _ := os.ReadDir(dir) // if the folder is unusable, CreateTemp below reports the error
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix) && e.Type().IsRegular() {
			removeUnlocked(filepath.Join(dir, e.Name()))
		}
	}
	partial, err := os.CreateTemp(dir, prefix)
	if err == nil {
		tryLock(partial)
	}
	return partial, err
}

func removeUnlocked(path string) {
	file, err := os.Open(path)
	if err != nil {
		return
	}
	unused := tryLock(file)
	_ = file.Close()
	if unused {
		_ = os.Remove(path) // if this fails, the leftover file only wastes space
	}
}

// write saves the jobs before the registry, so that the saved registry includes every agent and framework that the jobs refer to.
func (s *Saved) write(ctx context.Context, c *client.Client, w io.Writer) error {
	jobs, err := openJobs(ctx, c)
	if err != nil {
		return fmt.Errorf("back up the jobs: %w", err)
	}
	defer jobs.Close()
	archive := backupfile.NewWriter(w)
	err = backupfile.Each(jobs, func(p backupfile.Part) error {
		s.count(p)
		return archive.Add(p)
	})
	if errors.Is(err, backupfile.ErrDamaged) {
		return fmt.Errorf("receive the jobs: %w; try again, and see the log of the leading job scheduler", err)
	}
	if err != nil {
		return fmt.Errorf("save backup: %w", err)
	}
	sealed, err := fetchSealed(ctx, c)
	if err != nil {
		return fmt.Errorf("back up the registry: %w", err)
	}
	if err := cmp.Or(archive.Add(backupfile.InMemory(backupfile.Registry, sealed)), archive.Close()); err != nil {
		return fmt.Errorf("save backup: %w", err)
	}
	return nil
}

func (s *Saved) count(p backupfile.Part) {
	switch team, digest, isUpload := p.Upload(); {
	case !isUpload:
	case p.Size == 0:
		s.LostUploads = append(s.LostUploads, team+"/"+digest)
	default:
		s.Uploads++
	}
}

// openJobs asks the leading job scheduler for a backup of its data, and returns the response body.
func openJobs(ctx context.Context, c *client.Client) (io.ReadCloser, error) {
	api, err := FindLeadingScheduler(ctx, group.Client{Login: c.Client})
	if err != nil {
		return nil, err
	}
	u, err := c.Parse(api)
	if err != nil {
		return nil, err
	}
	resp, err := c.Send(ctx, u, leader.Request{Method: http.MethodGet, Path: "/v1/backup?archive"})
	if err != nil {
		return nil, err
	}
	if resp.Header.Get("Content-Type") == backupfile.ContentType {
		return resp.Body, nil
	}
	_, err = leader.Read(resp)
	return nil, cmp.Or(err, errors.New("the job scheduler needs release 0.3.0 or later; until then, use `mezzo job scheduler backup`"))
}

// FindLeadingScheduler returns the address of the leader's API. If there's no leader yet, it waits a while for one.
func FindLeadingScheduler(ctx context.Context, schedulers group.Client) (string, error) {
	apis, err := schedulers.Find(ctx)
	if err != nil {
		return "", err
	}
	for began := time.Now(); ; {
		all, err := schedulers.Members(ctx, apis...)
		if err != nil {
			return "", err
		}
		if at := slices.IndexFunc(all, func(m group.Member) bool { return m.Role == group.Leader }); at >= 0 {
			return cmp.Or(all[at].API, apis[0]), nil
		}
		if time.Since(began) > patience || backoff.Sleep(ctx, poll) != nil {
			return "", errors.New("the job schedulers have no leader; see `mezzo job scheduler members`")
		}
	}
}

// fetchSealed returns the encrypted registry. It fails if the registry lacks the CA's key, which Restore needs.
func fetchSealed(ctx context.Context, c *client.Client) ([]byte, error) {
	var backup registry.SealedBackup
	switch err := c.PostJSON(ctx, nil, "/registry/backup?sealed", &backup); {
	case err != nil:
		return nil, err
	case len(backup.Sealed) == 0:
		return nil, errors.New("the masters need release 0.3.0 or later; until then, use `mezzo registry backup`")
	case !slices.Contains(backup.Private, join.CAKey.String()):
		return nil, errNotFromInit
	}
	return backup.Sealed, nil
}

var errNotFromInit = errors.New("the cluster wasn't set up by `mezzo cluster init`; see docs/manual-backup.md")
