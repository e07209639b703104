package metrics

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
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
