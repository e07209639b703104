// Package restic describes the jobs that run stock restic on a volume, and reads their output. It does no I/O.
//
// In each backup, the volume's files are below Folder, so that any backup can be restored into any volume. A backup's restic host
// is TEAM/JOB/INDEX, and its tag is the volume's name. Never change these conventions: users rely on them to restore without Mezzo.
package restic

import (
	"cmp"
	_ "embed" // for the script
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// Folder is the volume's mount path in the restic task.
	Folder = "/volume"
	// DefaultImage is restic's official image.
	DefaultImage = "restic/restic:0.18.0"
)

//go:embed task.sh
var script string

// Job returns the normalized job that runs a team's backup or restore. For a backup, the given time is when the data was captured.
func Job(team string, run transfer.Run, repository job.Repository, taken time.Time) (job.Spec, error) {
	series, c := run.Series, run.Copies[0]
	owner := &series.Owner.Task
	mount := job.Volume{Path: Folder, Name: cmp.Or(c.Scratch, c.Volume.Name), ReadOnly: run.Kind == job.BackUpVolume}
	if run.Kind == job.RestoreVolume {
		mount.Size = c.Size
	}
	s := job.Spec{Name: run.JobName(), Type: job.Batch, HostNetwork: len(owner.Networks) == 0, Task: job.Task{
		Command: script, Image: cmp.Or(series.Image, DefaultImage), CPUs: cmp.Or(series.CPUs, 0.25), Mem: cmp.Or(series.Mem, 512),
		Networks: owner.Networks, ClusterNetwork: owner.OnCluster(), NetworkLabels: owner.NetworkLabels, NoAddressEnv: true,
		Volumes: []job.Volume{mount}, Secrets: []job.Secret{{Name: series.Secret, Repository: true}},
		Env: map[string]string{
			"MEZZO_OPERATION": string(run.Kind), "MEZZO_SERIES": team + "/" + series.Name,
			"MEZZO_VOLUME": c.Volume.Name, "MEZZO_KEEP": strconv.Itoa(series.Keep), "MEZZO_LIVE": strconv.FormatBool(series.Live),
			"MEZZO_SNAPSHOT": cmp.Or(run.Request.Snapshot, "latest"), "MEZZO_TAKEN": taken.UTC().Format(time.DateTime), "TZ": "UTC",
		},
	}}
	s.Person = series.Owner.Person     // this job can read the volume, so restrict it to the same person as the job that owns the volume
	if c.Volume.Backups.Series == "" { // first backup: any existing snapshots are from an earlier volume, as in a new cluster
		s.Task.Env["MEZZO_FIRST"] = map[bool]string{true: "scheduled", false: "requested"}[run.Request.Scheduled]
	}
	if folder := repository.Folder(); folder != "" { // mount a local repository, or the backup would vanish with the container
		s.Task.Volumes = append(s.Task.Volumes, job.Volume{Path: folder, HostPath: folder})
	}
	if n := slices.IndexFunc(owner.Secrets, func(secret job.Secret) bool { return secret.Pull }); n >= 0 && series.Image != "" {
		s.Task.Secrets = append(s.Task.Secrets, owner.Secrets[n])
	}
	err := s.Normalize()
	return s, err
}

// Output is the parsed stdout of a restic task.
type Output struct {
	Progress job.Progress
	// Note has remarks for the user about a task that succeeded.
	Note string
	// Snapshots has the latest backups of the volume, the newest last.
	Snapshots []job.Snapshot
}

// ReadOutput parses the tail of a task's stdout.
func ReadOutput(text string) (out Output) {
	var notes []string
	for line := range strings.Lines(text) {
		var status struct {
			Type  string `json:"message_type"`
			Done  uint64 `json:"bytes_done"`
			Total uint64 `json:"total_bytes"`
		}
		var snapshots []struct {
			ID   string    `json:"short_id"`
			Time time.Time `json:"time"`
		}
		note, isNote := strings.CutPrefix(line, "note: ")
		switch {
		case isNote:
			notes = append(notes, redact(strings.TrimSpace(note)))
		case json.Unmarshal([]byte(line), &status) == nil && status.Type == "status":
			out.Progress = job.Progress{Done: status.Done, Total: status.Total}
		case json.Unmarshal([]byte(line), &snapshots) == nil:
			for _, s := range snapshots {
				out.Snapshots = append(out.Snapshots, job.Snapshot{ID: fmt.Sprintf("%.64s", s.ID), Time: s.Time.UTC()})
			}
		}
	}
	slices.SortStableFunc(out.Snapshots, func(a, b job.Snapshot) int { return a.Time.Compare(b.Time) })
	out.Note = strings.Join(notes, "; ")
	return out
}

// ReadFailure returns why a task failed, given the end of its stderr. It returns "" if stderr is empty.
func ReadFailure(text string) string {
	var first, last, verdict string
	for line := range strings.Lines(text) {
		line = plain(strings.TrimSpace(line))
		switch {
		case line == "", verdict != "": // the lines after the "Fatal:" line are only advice
		case strings.HasPrefix(line, "Fatal: "):
			verdict = strings.TrimPrefix(line, "Fatal: ")
		default:
			first, last = cmp.Or(first, line), line
		}
	}
	if verdict == "" || first == "" {
		return redact(verdict + last)
	}
	return redact(verdict + " (" + strings.Replace(first, "ignoring error for ", "", 1) + ")")
}

// plain extracts the message from a line that newer versions of restic write as JSON. It returns other lines unchanged.
func plain(line string) string {
	var message struct {
		Message string `json:"message"`
		Item    string `json:"item"`
		Error   struct {
			Message string `json:"message"`
		} `json:"error"`
	}
	if json.Unmarshal([]byte(line), &message) != nil {
		return line
	}
	return cmp.Or(message.Message, message.Error.Message, message.Item, line)
}

var credentials = regexp.MustCompile(`://[^/\s]*@`)

// redact removes credentials from URLs, because anyone who may view a job can see why its backup failed.
func redact(text string) string { return credentials.ReplaceAllString(text, "://") }
