package status

import (
	"cmp"
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
)

// noteBackups finds the latest backup that the masters keep, and adds a problem for each master whose backup has failed or is overdue.
func (s *clusterStatus) noteBackups() {
	var latest time.Time
	for _, d := range s.Daemons {
		b := d.Backup
		if b == nil || d.Settings == nil {
			continue
		}
		host := d.Settings.Host
		s.problem(b.Failed, "on "+host+": the backup has failed: "+b.Reason)
		s.problem(!b.Failed && time.Now().After(b.Deadline), "on "+host+": the backup is overdue: "+cmp.Or(b.Reason, "it's still running"))
		if b.Taken.After(latest) {
			latest, s.lastBackup = b.Taken, fmt.Sprintf("%s old, at %s:%s", cli.Age(b.Taken), host, b.File)
			if b.Restic != "" {
				s.lastBackup += " and in the restic repository of " + b.Restic
			}
		}
	}
}
