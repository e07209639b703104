package core

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestRestoreIntoAnotherVolume(t *testing.T) {
	w := guarded(t)
	w.setRepository()
	w.db(1, "v1", backedVolume, "")
	run := w.begin(job.VolumeRequest{Kind: job.RestoreVolume, Volume: "copy", From: "data", To: "a1"})
	w.equal(run.Series.Volume, "data")
	w.complete(run, "backup")
	w.wantVolumes(map[string][]string{"a0/data": {"v1"}, "a1/copy": {"backup"}})
	for _, v := range w.Transfers.List() {
		if v.Backups.Series != "" {
			t.Errorf("%s has joined the series %s", v.Name, v.Backups.Series)
		}
	}
	for from, want := range map[string]string{"typo": "not found", "copy": "no job has a backup block"} {
		_, err := w.Transfers.Begin(job.VolumeRequest{Kind: job.RestoreVolume, Volume: "other", From: from})
		w.contains(err, want)
	}
}

func TestCopyOfAPersonalVolumeStaysPersonal(t *testing.T) {
	w := guarded(t)
	w.setRepository()
	personal := w.parse(service("db", 1, "v1", backedVolume, ""))
	personal.Jobs[0].Person = "alice"
	w.done(w.Submit(personal))
	w.pass(5)
	for _, name := range []string{"copy", "copy-workspace-of-bob"} {
		_, err := w.Transfers.Begin(job.VolumeRequest{Kind: job.RestoreVolume, Volume: name, From: "data"})
		w.contains(err, "is personal")
	}
	w.complete(w.begin(job.VolumeRequest{Kind: job.RestoreVolume, Volume: "copy-workspace-of-alice", From: "data"}), "backup")
}

func TestRestoreThatStartsOverLeavesNoCopy(t *testing.T) {
	w := guarded(t)
	w.setRepository()
	w.db(1, "v1", backedVolume, "")
	first := w.begin(job.VolumeRequest{Kind: job.RestoreVolume, Volume: "data"})
	w.fill(first, "part")
	second, err := w.Transfers.StartOver(first.ID, "1GiB")
	w.must(err)
	if second.JobName() == first.JobName() || second.Copies[0].Size != "1GiB" {
		t.Errorf("got the job %s again, or the size %s", second.JobName(), second.Copies[0].Size)
	}
	w.complete(second, "backup")
	w.wantVolumes(map[string][]string{"a0/data.retired": {"v1"}, "a0/data": {"backup", "v1"}})
}
