package transfer

import (
	"errors"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// chooseSeries sets Run.Series for a backup of the volume r, or for a restore into it.
func (ts *Transfers) chooseSeries(run *Run, r *job.LocalVolume) error {
	source, err := ts.sourceOf(run.Request, r)
	if err != nil {
		return err
	}
	if run.Series = ts.seriesOf(source); run.Series == nil {
		return fmt.Errorf("no job has a backup block for the volume %s; see docs/volume-backups.md", source.Name)
	}
	if source == r {
		return nil
	}
	if ts.sizeOf(r, run.Request) == "" {
		run.Request.Size = ts.sizeOf(source, run.Request)
	}
	return ts.checkReaders(source, r)
}

// sourceOf returns the volume whose backups a request is about. On a new cluster, that may be one that a job only names.
func (ts *Transfers) sourceOf(request job.VolumeRequest, r *job.LocalVolume) (*job.LocalVolume, error) {
	if request.From == "" {
		return r, nil
	}
	source, err := ts.Find(request.Source())
	if errors.Is(err, job.ErrNotFound) && request.On == "" && len(ts.volumes.Naming(request.From)) > 0 {
		return &job.LocalVolume{Name: request.From}, nil
	}
	return source, err
}

// checkReaders returns an error if a copy of one person's data would get a name under which the rest of the team can use it.
func (ts *Transfers) checkReaders(source, target *job.LocalVolume) error {
	keys := job.WorkspaceKeys(source.Name)
	readers := ts.volumes.Naming(target.Name)
	for _, j := range ts.volumes.Naming(source.Name) {
		person := j.Spec().Person
		staysPersonal := len(readers) > 0 && !slices.ContainsFunc(readers, func(o *job.Job) bool { return o.Spec().Person != person })
		if person != "" && !staysPersonal {
			keys = append(keys, job.WorkspaceKey(person))
		}
	}
	for _, key := range keys {
		if !slices.Contains(job.WorkspaceKeys(target.Name), key) {
			return fmt.Errorf("the volume %s is personal, so the name of its copy must end with workspace-of-%s", source.Name, key)
		}
	}
	return nil
}

// nameIn returns the last part of the names of an operation's scratch copy and restic job. Each attempt has its own.
func (c *Copy) nameIn(operation string) string {
	if c.attempt == 0 {
		return operation
	}
	return fmt.Sprintf("%s-%d", operation, c.attempt)
}

// StartOver discards a restore's scratch copy and its restic job. It returns the operation with a new scratch copy of the given size.
func (ts *Transfers) StartOver(id, size string) (Run, error) {
	run, err := ts.get(id)
	if err != nil {
		return Run{}, err
	}
	ts.discard(run)
	c := run.Copies[0]
	c.attempt, c.Size = c.attempt+1, size
	c.Scratch = job.ScratchName(c.Volume.Name, c.nameIn(id))
	c.scratchKey = ts.records.Put(job.LocalVolume{Name: c.Scratch, At: c.At, State: job.VolumeScratch}).Key
	run.Copies = []Copy{c} // the scheduler still has the old slice
	return *run, nil
}
