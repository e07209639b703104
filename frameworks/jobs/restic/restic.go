// Package restic describes the jobs that run stock restic on a volume, and reads their output. It does no I/O.
//
// In each backup, the volume's files are below Folder, so that any backup can be restored into any volume. A backup's restic host
// is TEAM/JOB/INDEX, and one of its tags is the volume's name. It gets that tag only once it's known to be whole. Never change
// these conventions: users rely on them to restore without Mezzo.
package restic

import (
	"cmp"
	_ "embed" // for the scripts
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// Folder is the volume's mount path in the restic task.
	Folder = "/volume"
	// DefaultImage is restic's official image. scripts/deps builds the same release for the tests.
	DefaultImage = "restic/restic:0.20.0"
	// memPerThread is in MB. Without GOMAXPROCS, restic starts workers for each of the machine's CPUs, and each has its own buffers.
	memPerThread = 128
)

var (
	//go:embed repository.sh
	repositoryScript string
	//go:embed backup.sh
	backupScript string
	//go:embed restore.sh
	restoreScript string
)

// Task has what the job for a backup or a restore is made from.
type Task struct {
	Team       string
	Run        transfer.Run
	Repository job.Repository
	// Networks are the job's private networks.
	Networks []job.PrivateNetwork

	// Silent has the machines that don't answer, and on which an earlier backup may still run.
	Silent []job.Home
	// Taken is when a backup's data was captured.
	Taken time.Time
	// Digest describes the files of a backup, and HighestID is the highest of their user and group IDs. Both are optional.
	Digest, HighestID string
	// ComparesDigests says that the caller compares a restored copy with the backup's digest, if the backup has one.
	ComparesDigests bool
}

// Job returns the normalized job.
func (t Task) Job() (job.Spec, error) {
	series := t.Run.Series
	owner := &series.Owner.Task
	s := job.Spec{Name: t.Run.JobName(), Type: job.Batch, HostNetwork: len(owner.Networks) == 0, Task: job.Task{
		Image: cmp.Or(series.Image, DefaultImage), CPUs: cmp.Or(series.CPUs, 0.25), Mem: cmp.Or(series.Mem, 512),
		Networks: owner.Networks, ClusterNetwork: owner.OnCluster(), NetworkLabels: owner.NetworkLabels, NoAddressEnv: true,
		PrivateNetworks: t.Networks, Volumes: t.volumes(), Secrets: t.secrets(),
	}}
	s.Person = series.Owner.Person // this job can read the volume, so restrict it to the same person as the job that owns the volume
	s.Task.Env = map[string]string{
		"MEZZO_SERIES": t.series(), "MEZZO_VOLUME": series.Volume,
		"TZ": "UTC", "LC_ALL": "C", "GOMAXPROCS": strconv.Itoa(max(2, int(s.Task.Mem/memPerThread))),
	}
	if t.Run.Kind == job.BackUpVolume {
		t.addBackup(&s.Task)
	} else {
		t.addRestore(&s.Task)
	}
	err := s.Normalize()
	return s, err
}

func (t Task) addBackup(task *job.Task) {
	run := t.Run
	task.Command = repositoryScript + backupScript
	maps.Copy(task.Env, map[string]string{
		"MEZZO_ID":   run.ID + "-" + strconv.FormatInt(t.Taken.Unix(), 36), // clients may choose the same ID again
		"MEZZO_KEEP": strconv.Itoa(run.Series.Keep), "MEZZO_LIVE": strconv.FormatBool(run.Series.Live),
		"MEZZO_TAKEN": t.Taken.UTC().Format(time.DateTime), "MEZZO_DIGEST": t.Digest, "MEZZO_HIGHEST_ID": t.HighestID,
	})
	if run.Copies[0].Volume.Backups.Series == "" { // any existing snapshots are from an earlier volume, as in a new cluster
		task.Env["MEZZO_FIRST"] = map[bool]string{true: "scheduled", false: "requested"}[run.Request.Scheduled]
	}
	if len(task.Networks) > 0 {
		task.Hostname, task.Env["MEZZO_OWN_HOSTNAME"] = t.hostname(), "true"
	}
}

// series returns the host name that restic records in the volume's backups.
func (t Task) series() string { return t.Team + "/" + t.Run.Series.Name }

func (t Task) addRestore(task *job.Task) {
	task.Command = repositoryScript + restoreScript
	task.Env["MEZZO_SNAPSHOT"] = cmp.Or(t.Run.Request.Snapshot, "latest")
	if t.ComparesDigests {
		task.Env["MEZZO_DIGESTS"] = "true"
	}
}

func (t Task) volumes() []job.Volume {
	c, restoring := t.Run.Copies[0], t.Run.Kind == job.RestoreVolume
	all := []job.Volume{{Path: Folder, Name: cmp.Or(c.Scratch, c.Volume.Name), ReadOnly: !restoring}}
	if restoring {
		all[0].Size = c.Size
	}
	// Mount a local repository, or the backup would vanish with the container. A task that can write to a host path can't
	// set the setuid and setgid bits anywhere, so a restore must only read it.
	if folder := t.Repository.Folder(); folder != "" {
		all = append(all, job.Volume{Path: folder, HostPath: folder, ReadOnly: restoring})
	}
	return all
}

func (t Task) secrets() []job.Secret {
	series := t.Run.Series
	all, owners := []job.Secret{{Name: series.Secret, Repository: true}}, series.Owner.Task.Secrets
	for _, path := range slices.Sorted(maps.Keys(series.Files)) {
		all = append(all, job.Secret{Name: series.Files[path], File: path})
	}
	if n := slices.IndexFunc(owners, func(secret job.Secret) bool { return secret.Pull }); n >= 0 && series.Image != "" {
		all = append(all, owners[n])
	}
	return all
}
