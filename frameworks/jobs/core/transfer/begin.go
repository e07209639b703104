package transfer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Find returns the record of the volume that a request names.
func (ts *Transfers) Find(request job.VolumeRequest) (*job.LocalVolume, error) {
	if request.From != "" {
		request.On = ""
	}
	return ts.find(request, func(r *job.LocalVolume) bool {
		return ts.exists(r) && (!r.Unexpected || request.On != "") // no job uses a stray copy, so the request must name its machine
	})
}

func (ts *Transfers) find(request job.VolumeRequest, match func(*job.LocalVolume) bool) (*job.LocalVolume, error) {
	if !ts.fleet.Listed {
		return nil, fmt.Errorf("%w: %s; try again", job.ErrUnavailable, fleet.Unlisted)
	}
	var found []*job.LocalVolume
	var hosts []string
	for _, r := range ts.records.Named(request.Volume) {
		host := ts.fleet.Locate(r.At).Host
		if match(r) && (request.On == "" || request.On == host) {
			found, hosts = append(found, r), append(hosts, host)
		}
	}
	switch len(found) {
	case 0:
		return nil, job.NoSuchVolume(request)
	case 1:
		return found[0], nil
	}
	return nil, fmt.Errorf("%w: several machines have a volume %s: %.400s; choose one with --on", job.ErrConflict, request.Volume, strings.Join(hosts, ", "))
}

// exists reports whether requests can refer to a volume. A new volume that no job uses doesn't count: it's left from a failed operation.
func (ts *Transfers) exists(r *job.LocalVolume) bool {
	if r.State == job.VolumeNew {
		return len(ts.volumes.UsersOf(r)) > 0
	}
	return r.InService() || r.State == job.VolumeRetired
}

// neverMade reports whether a record only says that the operation which should create the volume has failed.
func (ts *Transfers) neverMade(r *job.LocalVolume) bool {
	return r.State == job.VolumeNew && r.Operation != nil && !ts.exists(r)
}

// Concerned returns the names of the jobs whose data a request reads or changes. That includes purged jobs.
func (ts *Transfers) Concerned(request job.VolumeRequest) (names []string, _ error) {
	r, err := ts.Find(request)
	if err != nil && !errors.Is(err, job.ErrNotFound) {
		return nil, err
	}
	group := []*job.LocalVolume{cmp.Or(r, &job.LocalVolume{Name: request.Volume})}
	if r != nil && request.Kind == job.MoveVolume {
		group = ts.companions(r)
	}
	for _, u := range ts.usersOf(group) {
		if e := ts.cache.Jobs[u.Job]; e == nil || !e.Spec().RunsRestic() {
			names = append(names, u.Job)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), nil
}

// Begin starts an operation and returns it. The next call to Review returns it, too. For a repeated request, Begin
// returns the existing operation, with Run.Copies left empty.
func (ts *Transfers) Begin(request job.VolumeRequest) (Run, error) {
	for _, r := range ts.records.Named(request.Volume) {
		if r.Operation != nil && r.Operation.ID == request.ID {
			return Run{Operation: *r.Operation}, nil
		}
	}
	r, err := ts.Find(request)
	creates := (request.On == "" || request.From != "") && request.Kind.Replaces() && request.Kind != job.MoveVolume
	if errors.Is(err, job.ErrNotFound) && creates {
		r, err = ts.unmade(request, err)
	}
	if err != nil {
		return Run{}, err
	}
	run, err := ts.begin(r, request)
	if err != nil {
		return Run{}, fmt.Errorf("%w: %s", job.ErrConflict, err.Error())
	}
	return *run, nil
}

// unmade returns a new, unstored record for a volume that a restore, an import or an adoption is about to create.
func (ts *Transfers) unmade(request job.VolumeRequest, notFound error) (*job.LocalVolume, error) {
	_, index := job.SplitVolumeName(request.Volume)
	if index >= 0 || request.Kind == job.RestoreVolume && request.From == "" && len(ts.volumes.Naming(request.Volume)) == 0 {
		return nil, notFound
	}
	return &job.LocalVolume{Name: request.Volume, State: job.VolumeNew}, ts.volumes.CheckRoom()
}

func (ts *Transfers) begin(r *job.LocalVolume, request job.VolumeRequest) (*Run, error) {
	run := &Run{Request: request, Operation: job.Operation{
		ID: cmp.Or(request.ID, ts.NewID()), Kind: request.Kind, Phase: job.Running, Step: job.StepCopying, Author: request.Author, Started: ts.Now,
	}}
	if ts.running[run.ID] != nil {
		return nil, fmt.Errorf("another operation has the ID %s", run.ID)
	}
	group := []*job.LocalVolume{r}
	if run.Kind == job.MoveVolume {
		group = ts.companions(r)
	}
	for _, member := range group {
		if err := ts.checkSource(member, run.Kind); err != nil {
			return nil, err
		}
	}
	if run.Kind == job.BackUpVolume || run.Kind == job.RestoreVolume {
		if err := ts.chooseSeries(run, r); err != nil {
			return nil, err
		}
	}
	at, err := ts.target(group, request)
	if err != nil {
		return nil, err
	}
	if leftover := ts.records.On(r.Name, at.Machine()); r.Key == "" && leftover != nil && !leftover.InService() {
		return nil, fmt.Errorf("%s; try again in a moment", ts.records.Hindrance(leftover))
	}
	ts.start(run, group, job.Home{Agent: at.ID, Host: at.Host, Port: at.Port})
	return run, nil
}

func (ts *Transfers) checkSource(r *job.LocalVolume, kind job.OperationKind) error {
	host := ts.fleet.Locate(r.At).Host
	switch {
	case r.Busy():
		return fmt.Errorf("the %s of the volume %s is still running; wait for it, or end it with `mezzo job volume cancel %[2]s`", r.Operation.Kind, r.Name)
	case r.State == job.VolumeArriving && ts.records.Reachable(r.At) != nil:
		return errors.New(ts.records.Hindrance(r))
	case r.State == job.VolumeRetired && kind != job.ExportVolume:
		return fmt.Errorf("%s is a retired copy; to use it again, export it, and import that into the volume", r.Name)
	case kind.Replaces() && kind != job.MoveVolume: // these operations don't read the volume
		return nil
	case r.State == job.VolumeNew:
		return fmt.Errorf("the volume %s has no data, because no instance has run with it", r.Name)
	case ts.records.Reachable(r.At) == nil:
		return fmt.Errorf("the volume %s is on %s, which can't be reached", r.Name, host)
	case ts.records.Lost(r):
		return errors.New(ts.records.Hindrance(r))
	}
	return nil
}

// start stores an operation that has passed all checks.
func (ts *Transfers) start(run *Run, group []*job.LocalVolume, at job.Home) {
	switch {
	case run.Kind == job.BackUpVolume && ts.backsUpTo(run.Series.Secret):
		run.Step = job.StepQueued
	case run.Kind == job.BackUpVolume && !run.Series.Live:
		run.Step = job.StepFreezing
	case run.Kind == job.GrowVolume:
		run.Step = job.StepGrowing
	case run.Kind.Replaces():
		run.To = at.Host
	}
	for _, r := range group {
		run.Volumes = append(run.Volumes, r.Name)
	}
	for _, r := range group {
		if r.Key == "" {
			r = ts.place(r, at)
		}
		c := Copy{Volume: *r, At: at, Size: ts.sizeOf(r, run.Request), Used: ts.records.Used(r)}
		if a := ts.records.Reachable(r.At); a != nil {
			c.From = a.ID
		}
		if run.Kind != job.AdoptVolume && run.Kind != job.GrowVolume && !run.readsInPlace(r) {
			c.Scratch = job.ScratchName(r.Name, run.ID)
			c.scratchKey = ts.records.Put(job.LocalVolume{Name: c.Scratch, At: at, State: job.VolumeScratch}).Key
		}
		run.Copies = append(run.Copies, c)
		ts.records.Edit(r, func(r *job.LocalVolume) { r.Operation = new(run.Operation) })
	}
	ts.running[run.ID] = run
	ts.begun = append(ts.begun, *run)
}

// place stores the record of a volume that an operation is about to create. The record makes the volume's jobs wait for the operation.
func (ts *Transfers) place(r *job.LocalVolume, at job.Home) *job.LocalVolume {
	if leftover := ts.records.On(r.Name, ts.fleet.Locate(at)); leftover != nil && leftover.State == job.VolumeNew {
		ts.records.Drop(leftover)
	}
	r = ts.records.Edit(r, func(r *job.LocalVolume) { r.At = at })
	ts.volumes.AddUnused(r)
	return r
}

func (run *Run) readsInPlace(r *job.LocalVolume) bool {
	return run.Kind == job.BackUpVolume && run.Series.Live || run.Kind == job.ExportVolume && (run.Request.Live || r.State == job.VolumeRetired)
}

// sizeOf returns the size for a new copy of a volume, or "" for the default.
func (ts *Transfers) sizeOf(r *job.LocalVolume, request job.VolumeRequest) string {
	if r.Name != request.Volume { // a volume that only moves along keeps its size
		request.Size = ""
	}
	if request.Size == "" && r.Size > 0 {
		return fmt.Sprintf("%dKiB", (r.Size+1023)/1024)
	}
	size := request.Size
	for _, j := range ts.volumes.Naming(r.Name) {
		v := blockOf(j, r.Name)
		size = cmp.Or(size, v.Size, v.Options["size"])
	}
	return size
}

// blockOf returns the volume block that declares a local volume in a job's current version, or the zero value.
func blockOf(j *job.Job, name string) job.Volume {
	stem, _ := job.SplitVolumeName(name)
	for _, v := range j.Spec().Task.Volumes {
		if v.Local() && v.Stem() == stem {
			return v
		}
	}
	return job.Volume{}
}

// Delete schedules the deletion of a volume that no job uses. The record of a volume that was never made goes at once.
func (ts *Transfers) Delete(request job.VolumeRequest) (job.VolumeStatus, error) {
	r, err := ts.find(request, func(r *job.LocalVolume) bool { return ts.exists(r) || ts.neverMade(r) || r.State == job.VolumeRetiring })
	if err != nil {
		return job.VolumeStatus{}, err
	}
	if ts.neverMade(r) && !r.Busy() { // whatever the machine has under that name isn't this record's
		ts.records.Drop(r)
		return ts.describe(r), nil
	}
	if jobs := ts.jobsOf(r); len(jobs) > 0 {
		return job.VolumeStatus{}, fmt.Errorf("%w: the job %s uses the volume %s; first remove the volume from it, or purge the job", job.ErrConflict, jobs[0], r.Name)
	}
	if r.Busy() || r.State == job.VolumeArriving {
		return job.VolumeStatus{}, fmt.Errorf("%w: the %s of the volume %s is still running", job.ErrConflict, r.Operation.Kind, r.Name)
	}
	for _, u := range ts.volumes.UsersOf(r) {
		ts.volumes.SetHome(u, r.Name, job.Home{})
	}
	ts.records.Delete(r)
	return ts.describe(ts.records.Get(r.Key)), nil
}

// jobsOf returns the jobs that use a volume, or that would use it if their update were rolled back.
func (ts *Transfers) jobsOf(r *job.LocalVolume) (names []string) {
	stem, _ := job.SplitVolumeName(r.Name)
	has := func(v *job.Version) bool {
		return v != nil && v.Spec.Task.HasVolume(func(o job.Volume) bool { return o.Local() && o.Stem() == stem })
	}
	for _, u := range ts.volumes.UsersOf(r) {
		if e := ts.cache.Jobs[u.Job]; e != nil && !e.Spec().RunsRestic() && (has(e.Current()) || has(e.Version(e.Stable))) {
			names = append(names, u.Job)
		}
	}
	return slices.Compact(names)
}

// List returns the status of the team's volumes, except for scratch copies.
func (ts *Transfers) List() (all []job.VolumeStatus) {
	for _, r := range ts.records.All() {
		if r.State != job.VolumeScratch && (r.State != job.VolumeDeleting || !job.IsScratch(r.Name)) {
			all = append(all, ts.describe(r))
		}
	}
	return all
}

func (ts *Transfers) describe(r *job.LocalVolume) job.VolumeStatus {
	s := job.VolumeStatus{
		Name: r.Name, ID: r.ID, Host: ts.fleet.Locate(r.At).Host, State: r.State, Jobs: ts.jobsOf(r),
		SizeBytes: r.Size, UsedBytes: ts.records.Used(r), Backups: r.Backups, Operation: r.Operation,
	}
	ts.describeRoom(&s, r)
	switch {
	case ts.fleet.Listed && ts.records.Reachable(r.At) == nil:
		s.Problem = "its machine can't be reached"
	case r.Unexpected:
		s.Problem = r.Doubt()
	case ts.neverMade(r):
		s.Problem = fmt.Sprintf("it doesn't exist, because its %s failed", r.Operation.Kind)
	case !r.Busy():
		s.Problem = cmp.Or(ts.records.Hindrance(r), r.BackupProblem(ts.Now), r.RoomProblem())
	}
	return s
}
