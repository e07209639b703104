package metrics

import (
	"cmp"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// collectBackups sends the series of each volume that has a backup block. t.State hides the jobs that the reader may
// not see, but still lists their volumes, so this function must skip those volumes.
func collectBackups(ch chan<- prometheus.Metric, t Team, now time.Time) {
	sent := map[[2]string]bool{} // a duplicate series would fail the whole scrape
	for _, v := range t.State.SortedVolumes() {
		name, machine := strings.ToValidUTF8(v.Name, "?"), strings.ToValidUTF8(v.At.Host, "?")
		if !v.InService() || t.State.Job(v.Backups.Job) == nil || sent[[2]string{name, machine}] {
			continue
		}
		sent[[2]string{name, machine}] = true
		labels := []string{t.Name, v.Backups.Job, name, machine}
		backupFailed.send(ch, oneIf(v.Backups.Failure != ""), labels...)
		backupOverdue.send(ch, oneIf(v.BackupOverdue(now)), labels...)
		lastBackup.send(ch, float64(max(0, v.Backups.Last.Unix())), labels...)
	}
}

// collectFullness sends how full each volume is, under the name of the first job that has it and that the reader may see.
func collectFullness(ch chan<- prometheus.Metric, t Team) {
	users := map[string]string{} // by the stem of a volume's name
	for _, j := range t.State.Jobs() {
		for _, v := range j.Spec().Task.Volumes {
			if v.Local() && users[v.Stem()] == "" && !j.Spec().RunsRestic() {
				users[v.Stem()] = cmp.Or(j.Spec().DispatchOf, j.Name)
			}
		}
	}
	sent := map[[2]string]bool{}
	for _, v := range t.State.SortedVolumes() {
		stem, _ := job.SplitVolumeName(v.Name)
		name, machine := strings.ToValidUTF8(v.Name, "?"), strings.ToValidUTF8(v.At.Host, "?")
		if v.InService() && v.Fullness > 0 && users[stem] != "" && !sent[[2]string{name, machine}] {
			sent[[2]string{name, machine}] = true
			volumeFull.send(ch, float64(v.Fullness)/100, t.Name, users[stem], name, machine)
		}
	}
}
