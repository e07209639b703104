package command

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/upload/pack"
)

// fileStorage chooses a volume or a read-only copy for each file that a project mounts. A deployed job keeps its current
// choice, so that an update neither loses written data nor adds a volume. A job that isn't allowed to have volumes gets copies.
func (a *app) fileStorage(ctx context.Context, l *loaded) map[compose.Mount]compose.Storage {
	storage := map[compose.Mount]compose.Storage{}
	denied := sync.OnceValue(func() []string { return a.deniedJobs(ctx, l, "volume") })
	for _, s := range l.Jobs {
		files := slices.DeleteFunc(slices.Clone(s.Task.Uploads), func(up job.Upload) bool {
			info, err := os.Stat(sourceOf(l.Dir, up))
			return err != nil || info.IsDir()
		})
		if len(files) == 0 {
			continue
		}
		deployed, _ := a.deployedTask(ctx, s.Name)
		for _, up := range files {
			mount := compose.Mount{Job: s.Name, Path: up.Path}
			isDeployed := slices.ContainsFunc(deployed.Uploads, func(earlier job.Upload) bool { return earlier.Path == up.Path })
			switch {
			case isDeployed && deployed.FilledBy(up) != nil:
				storage[mount] = compose.InVolume
			case isDeployed, up.Sync && slices.Contains(denied(), s.Name):
				storage[mount] = compose.InCopy
			}
		}
	}
	return storage
}

// compareFillings checks the uploads whose files were already copied into a volume. It compares each upload with the one in the
// job's stable version, and tells the user whether any changes will reach the volume. If an upload won't be sent, it keeps its
// old digest, because a new digest would make the scheduler replace the job's instances.
func (a *app) compareFillings(ctx context.Context, dir string, jobs []job.Spec) {
	u := &uploader{client: a.client, dir: dir, packed: map[packing]pack.Archive{}}
	for n := range jobs {
		s, t := &jobs[n], &jobs[n].Task
		if !slices.ContainsFunc(t.Uploads, func(up job.Upload) bool { return t.FilledBy(up) != nil }) {
			continue
		}
		deployed, idle := a.deployedTask(ctx, s.Name)
		for i := range t.Uploads {
			up := &t.Uploads[i]
			fillsSame := func(earlier job.Upload) bool { return isStoredAs(t.FilledBy(*up), deployed.FilledBy(earlier)) }
			at := slices.IndexFunc(deployed.Uploads, fillsSame)
			if at >= 0 && up.Digest == "" {
				earlier := deployed.Uploads[at]
				compareFilling(ctx, u, s, up, earlier, deployed.FilledBy(earlier).Name, idle)
			}
		}
	}
}

// compareFilling compares an upload with its deployed version. An idle job (see deployedTask) may no longer have its
// volume, so its upload is always sent.
func compareFilling(ctx context.Context, u *uploader, s *job.Spec, up *job.Upload, earlier job.Upload, volume string, idle bool) {
	current := *up
	err := u.prepareOne(ctx, s, &current)
	unchanged := err == nil && current.Digest == earlier.Digest
	source := sourceOf(u.dir, current)
	blank := isBlank(source)
	sends := err == nil && up.Sync && !unchanged && !blank || idle
	if !sends {
		up.Digest, up.File = earlier.Digest, earlier.File
	}
	if up.Sync && earlier.Sync {
		up.Owner = earlier.Owner // keep the deployed owner, because the same files have a different owner on a colleague's machine
	}
	switch {
	case unchanged, s.Task.FilledBy(*up).ReadOnly, err != nil && idle: // no warning here; sendUploads reports an idle job's error
	case err != nil:
		warn("warning: %s: the volume %s doesn't get the changes in %s: %v", s.Name, volume, up.Source, err)
	case blank && up.Sync:
		warn("warning: %s: %s is empty, so the volume %s keeps its files. To send it anyway, run: %s",
			s.Name, up.Source, volume, copyCommand(s.Name, source, current))
	case up.Sync: // the deployment fails if the changes can't be merged
	default:
		warn("note: %s: %s has changed since it filled the volume %s. To send it, give the upload sync = true, or run: %s",
			s.Name, up.Source, volume, copyCommand(s.Name, source, current))
	}
}

func sourceOf(dir string, up job.Upload) string {
	if filepath.IsAbs(up.Source) {
		return up.Source
	}
	return filepath.Join(dir, up.Source)
}

// isBlank reports whether source is an empty file, or a folder with only Git's placeholders. A folder can look like that
// in a fresh checkout, where the files that Git ignores are missing.
func isBlank(source string) bool {
	if info, err := os.Stat(source); err != nil || !info.IsDir() {
		return err == nil && info.Size() == 0
	}
	entries, err := os.ReadDir(source)
	isContent := func(e os.DirEntry) bool {
		return !slices.Contains([]string{".gitkeep", ".keep", ".gitignore"}, e.Name())
	}
	return err == nil && !slices.ContainsFunc(entries, isContent)
}

// copyCommand returns the command that copies a packed upload into a running job.
func copyCommand(name, source string, up job.Upload) string {
	if up.File != "" { // a mounted file can be written to, but not replaced
		return fmt.Sprintf("mezzo exec -i %s -- sh -c 'cat >%q' <%q", name, up.Path, source)
	}
	return fmt.Sprintf("mezzo cp %q %q", source+"/.", name+":"+up.Path)
}

// isStoredAs reports whether a job file's volume is the same as a stored volume. The stored name may have the team's prefix added.
func isStoredAs(v, stored *job.Volume) bool {
	return v != nil && stored != nil && (stored.Name == v.Name || v.TeamPrefix && strings.HasSuffix(stored.Name, v.Name))
}

// deployedTask returns the task of a job's stable version, or of its current version if it's a batch job or was never stable.
// idle is true in those two cases, and for a stopped job. The task is empty if the job is new or the lookup fails.
func (a *app) deployedTask(ctx context.Context, name string) (_ job.Task, idle bool) {
	var s api.Status
	var history []api.Revision
	if a.client.Get(ctx, "/v1/jobs/"+url.PathEscape(name)+"?brief", &s) != nil ||
		a.client.Get(ctx, "/v1/history/"+url.PathEscape(name), &history) != nil {
		return job.Task{}, false
	}
	for _, r := range history {
		if unproven := s.Type == job.Batch || s.Stable == 0; r.Number == s.Stable || unproven && r.Number == s.Number {
			return r.Spec.Task, s.Stopped || unproven
		}
	}
	return job.Task{}, false
}
