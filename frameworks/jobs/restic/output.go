package restic

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Output is the parsed stdout of a restic task.
type Output struct {
	Progress job.Progress
	// Awaited is set while a backup waits for a lock in the repository.
	Awaited *Lock
	// Note has remarks for the user about a task that succeeded.
	Note string
	// Snapshots has the latest backups of the volume, the newest last.
	Snapshots []job.Snapshot
	// Host and Tags are those of the backup that a restore has taken.
	Host string
	Tags []string
	// Digest is what the restored backup has recorded about its files. Live backups and older ones have none.
	Digest string
	// FilledHoles is set if the restored files take more room than they did.
	FilledHoles bool
	// Lengths is set if a restore has run out of room. It's the total length of the backup's files.
	Lengths uint64
}

// ReadOutput parses the tail of a task's stdout.
func ReadOutput(text string) (out Output) {
	var notes []string
	for line := range strings.Lines(text) {
		out.Awaited = readLock(line)
		switch note, isNote := strings.CutPrefix(line, "note: "); {
		case isNote:
			notes = append(notes, redact(strings.TrimSpace(note)))
		case line == "holes were filled\n":
			out.FilledHoles = true
		case strings.HasPrefix(line, "["):
			out.readSnapshots(line)
		default:
			out.readStatus(line)
		}
	}
	slices.SortStableFunc(out.Snapshots, func(a, b job.Snapshot) int { return a.Time.Compare(b.Time) })
	out.Note = strings.Join(notes, "; ")
	return out
}

func (out *Output) readStatus(line string) {
	var status struct {
		Type    string  `json:"message_type"`
		Done    uint64  `json:"bytes_done"`
		Total   uint64  `json:"total_bytes"`
		Lengths *uint64 `json:"total_size"`
	}
	switch {
	case json.Unmarshal([]byte(line), &status) != nil:
	case status.Type == "status":
		out.Progress = job.Progress{Done: status.Done, Total: status.Total}
	case status.Lengths != nil:
		out.Lengths = max(1, *status.Lengths) // empty files need room, too
	}
}

func (out *Output) readSnapshots(line string) {
	var snapshots []struct {
		ID   string    `json:"id"`
		Time time.Time `json:"time"`
		Host string    `json:"hostname"`
		Tags []string  `json:"tags"`
	}
	if json.Unmarshal([]byte(line), &snapshots) != nil {
		return
	}
	for _, s := range snapshots {
		out.Snapshots = append(out.Snapshots, job.Snapshot{ID: fmt.Sprintf("%.8s", s.ID), Time: s.Time.UTC()})
		out.Host, out.Tags = s.Host, s.Tags
		for _, tag := range s.Tags {
			if digest, found := strings.CutPrefix(tag, "mezzo-digest="); found {
				out.Digest = digest
			}
		}
	}
}

// DescribeRestored says which backup a restore has taken, and whose it is unless it's the volume's own. out must have one snapshot.
func (t Task) DescribeRestored(out Output) string {
	backup := out.Snapshots[0]
	text := fmt.Sprintf("it has the backup %s from %s", backup.ID, backup.Time.Format("2006-01-02 15:04:05 MST"))
	if out.Host == t.series() && slices.Contains(out.Tags, t.Run.Series.Volume) {
		return text
	}
	n := slices.IndexFunc(out.Tags, func(tag string) bool { return !strings.Contains(tag, "=") })
	if n < 0 {
		return fmt.Sprintf("%s, which is a backup of %.100s", text, out.Host)
	}
	return fmt.Sprintf("%s, which is a backup of the volume %.100s of %.100s", text, out.Tags[n], out.Host)
}

// Explain says why a task failed, given the message of its instance and the end of its stderr. Users can't change the task, so
// advice about its resources is replaced.
func Explain(message, stderr string) string {
	if cause, _, found := strings.Cut(message, job.RaiseDisk); found {
		return cause + "restic's cache and temporary files need room on the machine's disk, so free some there, or move the volume"
	}
	if strings.Contains(message, job.RaiseMem) {
		return strings.Replace(message, job.RaiseMem, "raise mem in the backup block", 1)
	}
	return cmp.Or(ReadFailure(stderr), message)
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
