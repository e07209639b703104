package job

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/encoding/envfile"
)

// Backup copies a local volume to a restic repository. Changing this block restarts nothing. See docs/volume-backups.md.
type Backup struct {
	// Schedule says when to make backups, in the same syntax as `cron`. Without it, only `mezzo job volume backup` makes backups.
	Schedule string `json:"schedule,omitempty" hcl:"schedule,optional"`
	// TimeZone is the schedule's time zone. By default, it's UTC.
	TimeZone string `json:"time_zone,omitempty" hcl:"time_zone,optional"`
	// Keep is how many of the latest backups to keep in the repository. By default, all backups are kept.
	Keep int `json:"keep,omitempty" hcl:"keep,optional"`
	// Secret names the team's secret with restic's variables, one NAME=VALUE per line. It must set RESTIC_REPOSITORY and RESTIC_PASSWORD.
	Secret string `json:"secret" hcl:"secret"`
	// Files gives restic files, such as an SSH key or a CA's certificate. It maps each file's absolute path to the name of a secret.
	Files map[string]string `json:"files,omitempty" hcl:"files,optional"`
	// Live backs up the files without pausing the writers. A database might fail to start from such a backup.
	Live bool `json:"live,omitempty" hcl:"live,optional"`
	// Image is the image that runs the backups. It needs restic 0.14 or newer, and a shell with its usual tools.
	// By default, it's restic's own image.
	Image string `json:"image,omitempty" hcl:"image,optional"`
	// CPUs is how many CPUs restic gets on the volume's machine. By default, it's 0.25.
	CPUs float64 `json:"cpus,omitempty" hcl:"cpus,optional"`
	// Mem is restic's memory, in MB. By default, it's 512.
	Mem float64 `json:"mem,omitempty" hcl:"mem,optional"`
}

const maxBackupFiles = 16

func (b *Backup) check(p *problems, v Volume) {
	p.require(v.Local(), "volume %.40q: only a local volume can have a backup block", v.Path)
	p.require(!b.Live || !v.Anonymous, "volume %.40q: an anonymous volume can't have live backups", v.Path)
	p.require(b.Secret != "", "volume %.40q: backup needs the name of a secret", v.Path)
	p.between("the number of backup.files", len(b.Files), 0, maxBackupFiles)
	for file, secret := range b.Files {
		outside := path.IsAbs(file) && path.Clean(file) == file && file != "/" && !strings.HasPrefix(file+"/", "/volume/")
		p.require(outside, "backup.files: %.80q must be the absolute path of a file outside /volume", file)
		p.require(secret != "" && !(&Secret{Name: secret}).isLogin(), "backup.files: %.80q needs the name of a secret", file)
	}
	p.between("backup.keep", b.Keep, 0, 100_000)
	p.require(b.CPUs == 0 || b.CPUs >= 0.001 && b.CPUs <= 1e6, "backup.cpus must be between 0.001 and 1000000")
	p.require(b.Mem == 0 || b.Mem >= 1 && b.Mem <= 1e10, "backup.mem must be a positive number of megabytes")
	if b.Schedule != "" {
		_, err := b.Next(time.Unix(0, 0))
		p.require(err == nil, `backup: %.200v; a schedule looks like "0 3 * * *", "@daily" or "@every 6h"`, err)
	}
}

// Secrets returns the names of all secrets that the backups need. The first is Secret.
func (b *Backup) Secrets() []string {
	return append([]string{b.Secret}, slices.Sorted(maps.Values(b.Files))...)
}

// Next returns the first scheduled backup time after the given time, or the zero time if there is no schedule.
func (b *Backup) Next(after time.Time) (time.Time, error) {
	if b.Schedule == "" {
		return time.Time{}, nil
	}
	return (&Cron{Schedule: b.Schedule, TimeZone: cmp.Or(b.TimeZone, "UTC")}).Next(after)
}

// Backups returns the task's backup blocks.
func (t *Task) Backups() (all []*Backup) {
	for _, v := range t.Volumes {
		if v.Backup != nil {
			all = append(all, v.Backup)
		}
	}
	return all
}

// RunsRestic reports whether s is a job that the scheduler itself created for a backup or a restore.
func (s *Spec) RunsRestic() bool {
	return slices.ContainsFunc(s.Task.Secrets, func(secret Secret) bool { return secret.Repository })
}

// WithoutBackups returns the task without its backup blocks, which don't affect its instances.
func (t *Task) WithoutBackups() Task {
	plain := *t
	plain.Volumes = slices.Clone(t.Volumes)
	for n := range plain.Volumes {
		plain.Volumes[n].Backup = nil
	}
	return plain
}

// KeptSnapshots is how many of a volume's latest backups the scheduler remembers. The repository can have more.
const KeptSnapshots = 30

const overdueAfter = time.Hour

// Backups is the status of a volume's backups.
type Backups struct {
	// Job is the name of the job that has the backup block.
	Job string `json:"job"`
	// Series is the host name that restic records in the snapshots, without the team: JOB/INDEX or JOB/HOST. It never
	// changes after the first backup or restore.
	Series string `json:"series,omitempty"`
	// Schedule is the backup block's schedule and time zone. It's empty while the job is stopped.
	Schedule string `json:"schedule,omitempty"`
	// Next is when the next backup starts. Due is the earliest scheduled time since the last successful backup.
	Next time.Time `json:"next,omitzero"`
	Due  time.Time `json:"due,omitzero"`
	// Last is the point in time that the latest successful backup captures.
	Last time.Time `json:"last,omitzero"`
	// Failure is the reason why the latest backup failed. It's empty if the backup didn't fail.
	Failure string `json:"failure,omitempty"`
	// Snapshots lists the latest snapshots in the repository, with the newest last.
	Snapshots []Snapshot `json:"snapshots,omitempty"`
}

// Snapshot is one backup in a repository.
type Snapshot struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
}

// BackupOverdue reports whether a scheduled backup is overdue. A running backup has until the next backup's start time to finish.
func (v *LocalVolume) BackupOverdue(now time.Time) bool {
	b := v.Backups
	underWay := v.Busy() && v.Operation.Kind == BackUpVolume && b.Failure == "" && now.Before(b.Next)
	return !b.Due.IsZero() && now.Sub(b.Due) > overdueAfter && !underWay
}

// BackupProblem says why a volume lacks a recent backup, or returns "".
func (v *LocalVolume) BackupProblem(now time.Time) string {
	switch {
	case v.Backups.Failure != "":
		return "its last backup failed: " + v.Backups.Failure
	case v.BackupOverdue(now):
		return "its backup is overdue since " + v.Backups.Due.UTC().Format("2006-01-02 15:04 MST")
	}
	return ""
}

// Repository has the environment variables that configure restic, by name.
type Repository map[string]string

// remote matches the prefix of a remote repository, such as "s3:" or "rest:".
var remote = regexp.MustCompile(`^[a-z0-9]{2,}:`)

// RepositoryIn parses the repository settings in the team's secret with the given name.
func RepositoryIn(secrets map[string][]byte, name string) (Repository, error) {
	if secrets[name] == nil {
		return nil, fmt.Errorf("its backups need the secret %.100q; see docs/volume-backups.md", name)
	}
	r, err := ParseRepository(secrets[name])
	if err != nil {
		return nil, fmt.Errorf("its backups can't use the secret %.100q: %w", name, err)
	}
	return r, nil
}

// ParseRepository parses the value of a Backup's secret, as envfile.Parse does. Errors never include the secret's text.
func ParseRepository(secret []byte) (Repository, error) {
	r, err := envfile.Parse(secret)
	if err != nil {
		return nil, err
	}
	return r, Repository(r).check()
}

func (r Repository) check() error {
	for _, name := range []string{"RESTIC_REPOSITORY", "RESTIC_PASSWORD"} {
		if r[name] == "" {
			return fmt.Errorf("it needs a line like %s=...", name) //nolint:revive,staticcheck // the dots stand for the value
		}
	}
	if folder := r.Folder(); folder != "" && (!path.IsAbs(folder) || folder == "/") {
		return errors.New("RESTIC_REPOSITORY must be an address such as s3:HOST/BUCKET, or the absolute path of a folder")
	}
	return nil
}

// Folder returns the repository's path on the local machine, or "" for a remote repository.
func (r Repository) Folder() string {
	at := strings.TrimPrefix(r["RESTIC_REPOSITORY"], "local:")
	if remote.MatchString(at) {
		return ""
	}
	return path.Clean(at)
}
