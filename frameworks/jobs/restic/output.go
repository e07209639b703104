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
	// Waiting is set while a backup waits for a lock in the repository.
	Waiting bool
	// Note has remarks for the user about a task that succeeded.
	Note string
	// Snapshots has the latest backups of the volume, the newest last.
	Snapshots []job.Snapshot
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
	out.Waiting = strings.HasSuffix(text, "waiting for a lock\n")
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
		Tags []string  `json:"tags"`
	}
	if json.Unmarshal([]byte(line), &snapshots) != nil {
		return
	}
	for _, s := range snapshots {
		out.Snapshots = append(out.Snapshots, job.Snapshot{ID: fmt.Sprintf("%.8s", s.ID), Time: s.Time.UTC()})
		for _, tag := range s.Tags {
			if digest, found := strings.CutPrefix(tag, "mezzo-digest="); found {
				out.Digest = digest
			}
		}
	}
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
