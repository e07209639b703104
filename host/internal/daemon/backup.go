package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// keepBackups runs the command that keeps a backup of the cluster on this machine, until ctx ends. That command does all the work, and
// makes a backup only if one is due.
func (m *masterDaemon) keepBackups(ctx context.Context) {
	if m.Follower == nil || m.conf.BackupInterval == 0 {
		return
	}
	firstDeadline := time.Now().Add(min(m.conf.BackupInterval, time.Hour))
	m.backup.Store(&replica.BackupReport{Deadline: firstDeadline})
	retry := backoff.Backoff{First: 5 * time.Second, Last: 10 * time.Minute}
	for pause := retry.First; backoff.Sleep(ctx, pause) == nil; {
		report, err := m.runKeepBackup(ctx)
		if err != nil {
			report = *m.backup.Load()
			report.Reason, report.Failed = "run `mezzo cluster keep-backup`: "+err.Error(), true
		}
		report.Deadline = cmp.Or(report.Deadline, firstDeadline)
		m.backup.Store(&report)
		if report.Failed && ctx.Err() == nil {
			m.Log.Warn("backup failed", "reason", report.Reason)
		}
		if report.Reason == "" {
			retry.Reset()
			pause = max(retry.First, min(m.conf.BackupInterval/24, time.Hour/2))
		} else {
			pause = retry.Next()
		}
	}
}

func (m *masterDaemon) runKeepBackup(ctx context.Context) (report replica.BackupReport, _ error) {
	self, _ := os.Executable() // if this fails, so does the command
	cmd := exec.CommandContext(ctx, self, "cluster", "keep-backup", m.Path)
	if _, err := cmd.StdinPipe(); err != nil { // the command ends with its input, so it never outlives a master that was killed
		return report, err
	}
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &report)
	}
	return report, err
}

func (m *masterDaemon) backupMetrics(into map[string]float64) {
	if r := m.backup.Load(); r != nil {
		number := map[bool]float64{true: 1}
		into["backup/overdue"], into["backup/failing"] = number[time.Now().After(r.Deadline)], number[r.Failed]
	}
}
