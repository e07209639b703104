package restic

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestReadFailure(t *testing.T) {
	t.Parallel()
	for stderr, want := range map[string]string{
		"": "",
		"Fatal: wrong password or no key found\nFatal: the repository doesn't answer\n":                   "wrong password or no key found",
		"Head \"http://me:secret@host/config\": connection refused\nFatal: the repository doesn't answer": `the repository doesn't answer (Head "http://host/config": connection refused)`,
		`{"message_type":"exit_error","code":1,"message":"Fatal: unable to save snapshot"}`:               "unable to save snapshot",
		"first\nlast\n\n": "last",
	} {
		if got := ReadFailure(stderr); got != want {
			t.Errorf("%q: got %q, want %q", stderr, got, want)
		}
	}
}

func TestReadOutput(t *testing.T) {
	t.Parallel()
	out := ReadOutput(`bytes":1,"bytes_done":1}
note: the repository is new
{"message_type":"status","total_bytes":100,"bytes_done":40}
{"message_type":"summary","total_bytes_processed":100}
[{"id":"b","time":"2030-01-02T03:00:00Z"},{"id":"a","time":"2030-01-01T04:00:00+01:00"}]
`)
	if out.Progress != (job.Progress{Done: 40, Total: 100}) || out.Note != "the repository is new" {
		t.Errorf("got the progress %v, and the note %q", out.Progress, out.Note)
	}
	if len(out.Snapshots) != 2 || out.Snapshots[1].ID != "b" {
		t.Errorf("got %v, want a and then b", out.Snapshots)
	}
}

func TestReadOutputOfRestores(t *testing.T) {
	t.Parallel()
	out := ReadOutput(`holes were filled
[{"id":"0123456789abcdef","time":"2030-01-02T03:00:00Z","tags":["db","mezzo-digest=v1;files=2","mezzo-used=8"]}]
`)
	if !out.FilledHoles || out.Digest != "v1;files=2" || out.Lengths != 0 || out.Snapshots[0].ID != "01234567" {
		t.Errorf("got %+v", out)
	}
	if got := ReadOutput(`{"total_size":4096,"total_file_count":2}`).Lengths; got != 4096 {
		t.Errorf("got the lengths %d, want 4096", got)
	}
}

func jobFor(t *testing.T, kind job.OperationKind, team, agent string, networks ...string) job.Task {
	t.Helper()
	run := transfer.Run{
		Operation: job.Operation{ID: "id", Kind: kind},
		Copies:    []transfer.Copy{{Volume: job.LocalVolume{Name: "db"}, At: job.Home{Agent: agent}}},
		Series:    &transfer.Series{Backup: job.Backup{Secret: "backups"}, Owner: job.Spec{Task: job.Task{Networks: networks}}},
	}
	spec, err := Task{Team: team, Run: run, Repository: job.Repository{"RESTIC_REPOSITORY": "/srv/backups"}}.Job()
	if err != nil {
		t.Fatal(err)
	}
	return spec.Task
}

func TestEachTaskWritesOnlyToItsTarget(t *testing.T) {
	t.Parallel()
	for kind, target := range map[job.OperationKind]string{job.BackUpVolume: "/srv/backups", job.RestoreVolume: Folder} {
		for _, v := range jobFor(t, kind, "web", "a").Volumes {
			if v.ReadOnly == (v.Path == target) {
				t.Errorf("%s: %s has ReadOnly = %v", kind, v.Path, v.ReadOnly)
			}
		}
	}
}

func TestThreadsFollowTheMemory(t *testing.T) {
	t.Parallel()
	if got := jobFor(t, job.BackUpVolume, "web", "a").Env["GOMAXPROCS"]; got != "4" {
		t.Errorf("got GOMAXPROCS=%q, want 4", got)
	}
}

func TestOnlyBackupsThatTakeTurnsShareAHostname(t *testing.T) {
	t.Parallel()
	hostname := func(team, agent string) string { return jobFor(t, job.BackUpVolume, team, agent, "cluster").Hostname }
	if own := hostname("web", "a"); own != hostname("web", "a") || own == hostname("ml", "a") || own != hostname("web", "b") {
		t.Errorf("got %q, %q for another team, and %q on another agent", own, hostname("ml", "a"), hostname("web", "b"))
	}
	if task := jobFor(t, job.BackUpVolume, "web", "a"); task.Env["MEZZO_OWN_HOSTNAME"] != "" {
		t.Error("a task on the machine's network takes its host name for its own")
	}
}

func TestBackupsOnSilentMachinesKeepTheirHostname(t *testing.T) {
	t.Parallel()
	hostname := func(silent ...job.Home) string {
		return Task{Team: "web", Run: transfer.Run{Series: &transfer.Series{}}, Silent: silent}.hostname()
	}
	a, b := job.Home{Agent: "a", Host: "m1"}, job.Home{Agent: "b", Host: "m2"}
	if hostname() == hostname(a) || hostname(a) == hostname(a, b) {
		t.Error("a backup has the host name of one that may still run")
	}
}

func TestDescribeWait(t *testing.T) {
	t.Parallel()
	const expiry = "; it expires at 2030-01-02 02:30 UTC unless it's renewed"
	lockOf := func(host string) string {
		return `{"time": "2030-01-02T03:00:00.5+01:00","pid": 7,"hostname": "` + host + `"}`
	}
	for lock, want := range map[string]string{
		"":                       "waiting for a lock in the repository",
		lockOf("laptop"):         "waiting for the lock of restic's process 7 on laptop" + expiry,
		lockOf("mezzo-backup-1"): "waiting for the lock of another backup (mezzo-backup-1), perhaps on m3, which can't be reached" + expiry,
	} {
		stdout := "waiting for a lock " + lock + "\n"
		if got := (Task{Silent: []job.Home{{Host: "m3"}}}).DescribeWait(*ReadOutput(stdout).Awaited); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if ReadOutput(stdout+`{"message_type":"status"}`).Awaited != nil {
			t.Error("a backup that has gone on still waits")
		}
	}
}

func TestDescribeRestored(t *testing.T) {
	t.Parallel()
	task := Task{Team: "web", Run: transfer.Run{Series: &transfer.Series{Name: "f/0", Volume: "web_f"}}}
	for fields, want := range map[string]string{
		`"hostname":"web/f/0","tags":["mezzo-used=8","web_f"]`:   "",
		`"hostname":"web/db/0","tags":["mezzo-used=8","web_db"]`: ", which is a backup of the volume web_db of web/db/0",
		`"hostname":"web/f/0","tags":["web_log"]`:                ", which is a backup of the volume web_log of web/f/0",
		`"hostname":"laptop"`:                                    ", which is a backup of laptop",
	} {
		got := task.DescribeRestored(ReadOutput(`[{"id":"a","time":"2030-01-02T03:00:00Z",` + fields + `}]`))
		if want = "it has the backup a from 2030-01-02 03:00:00 UTC" + want; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAdviceNamesNoSettingOfTheTask(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]string{
		"it has 25 MB, and its disk allows 0 MB; raise the task's disk, or write less": "0 MB; restic's cache",
		job.OneLine("Disk usage (12MB) exceeds quota (10MB)"):                          "(10MB); restic's cache",
		"killed at the limit of 512MB; " + job.RaiseMem:                                "raise mem in the backup block",
		"exited with status 1": "wrong password",
	} {
		if got := Explain(message, "Fatal: wrong password"); !strings.Contains(got, want) || strings.Contains(got, "the task's") {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}
