package command

import (
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// writing returns a function that writes text, and then returns result as its error.
func writing(text string, result error) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return errors.Join(err, result)
	}
}

func TestFailedExportKeepsTheEarlierArchive(t *testing.T) {
	t.Parallel()
	dir, broken := t.TempDir(), errors.New("the stream broke off")
	earlier := filepath.Join(dir, "earlier.tar")
	if err := writeArchive(earlier, writing("complete", nil)); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{earlier, filepath.Join(dir, "new.tgz")} {
		if err := writeArchive(file, writing("half", broken)); !errors.Is(err, broken) {
			t.Errorf("the export to %s returned %v, want the stream's error", file, err)
		}
	}
	if data, _ := os.ReadFile(earlier); string(data) != "complete" {
		t.Errorf("the earlier archive now has %q", data)
	}
	if left, _ := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("the folder has %v, want only the earlier archive", left)
	}
}

func TestExportIsPrivateAndCompressedByName(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"db.tar.gz", "db.tgz"} {
		file := filepath.Join(t.TempDir(), name)
		if err := errors.Join(os.WriteFile(file, nil, 0o644), writeArchive(file, writing("rows", nil))); err != nil {
			t.Fatal(err)
		}
		if info, _ := os.Stat(file); runtime.GOOS != "windows" && info.Mode() != 0o600 {
			t.Errorf("%s has mode %v, want 0600", name, info.Mode())
		}
		packed, _ := os.ReadFile(file)
		unpacked, err := gzip.NewReader(strings.NewReader(string(packed)))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if data, err := io.ReadAll(unpacked); err != nil || string(data) != "rows" {
			t.Errorf("%s has %q, %v", name, data, err)
		}
	}
}

func TestImportRefusesWhatIsNoArchive(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "empty.tar"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{".": "is a folder", "empty.tar": "is empty", "missing.tar": "missing.tar"} {
		if _, _, err := openArchive(filepath.Join(dir, name), "web_db"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", name, err, want)
		}
	}
}

// listedSummary recognizes the scheduler's volume notes by their wording, so the two must stay in sync.
func TestListMarksJobsWithoutRecentBackups(t *testing.T) {
	t.Parallel()
	now := time.Now()
	spec := job.Spec{Count: new(1), Task: job.Task{Volumes: []job.Volume{{Name: "web_db", Backup: &job.Backup{}}}}}
	j := &job.Job{Name: "db", Versions: []*job.Version{{Spec: spec}}, Unkept: []string{"/cache"}}
	for want, backups := range map[string]job.Backups{
		"stopped":                      {Job: "db", Last: now},
		"stopped; a backup failed":     {Job: "db", Failure: "wrong password"},
		"stopped; a backup is overdue": {Job: "db", Due: now.Add(-2 * time.Hour)},
	} {
		state := job.State{Volumes: map[string]*job.LocalVolume{"key": {Name: "web_db", Backups: backups}}}
		if got := listedSummary(api.Status{Job: job.Job{Stopped: true}, Volumes: state.VolumeNotes(j, now)}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func Example_volumeList() {
	moving := &job.Operation{Kind: job.MoveVolume, Phase: job.Running, Step: job.StepMoving, To: "agent2"}
	printVolumes([]job.VolumeStatus{
		{Name: "web_db", Host: "agent1", State: job.VolumePresent, Jobs: []string{"db", "dump"}, SizeBytes: 20 << 30, UsedBytes: 5 << 30, Operation: moving},
		{Name: "web_files", Host: "agent3", State: job.VolumePresent, SizeBytes: 1 << 30, Backups: job.Backups{Job: "web"}, Problem: "agent3 is unreachable"},
		{Name: "web_old", Host: "agent1", State: job.VolumeRetired, UsedBytes: 3 << 20},
	})
	// Output:
	// VOLUME     JOBS     MACHINE  USED                   LAST-BACKUP  NOTE
	// web_db     db,dump  agent1   5 GiB of 20 GiB (25%)  -            move: copying the files to agent2 while its jobs are down
	// web_files  -        agent3   ? of 1 GiB             never        agent3 is unreachable
	// web_old    -        agent1   3 MiB                  -            retired
}
