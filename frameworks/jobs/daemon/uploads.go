package daemon

import (
	"cmp"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/upload"
	"github.com/mezzo-cluster/mezzo/internal/sys/diskguard"
)

const (
	defaultMaxUploadMiB = 100
	// defaultUploadsPerTeam is how many maximum-size uploads fit in a team's default quota. It's more than the number of
	// versions that a job keeps, so that one job can roll back to all of them.
	defaultUploadsPerTeam = 40
	defaultTeamImagesMiB  = 20 << 10
)

// uploadLimits returns the limits for one upload and for a team, in MiB.
func (c *Config) uploadLimits() (one, team int64) {
	one = cmp.Or(c.MaxUploadMiB, defaultMaxUploadMiB)
	return one, cmp.Or(c.TeamUploadsMiB, defaultUploadsPerTeam*one)
}

func (c *Config) checkUploads() error {
	if one, team := c.uploadLimits(); min(one, team) < 1 || max(one, team) > 1<<30 {
		return errors.New("max_upload_mib and team_uploads_mib must be positive numbers of MiB")
	}
	if c.TeamImagesMiB < 0 || c.TeamImagesMiB > 1<<30 {
		return errors.New("team_images_mib must be a positive number of MiB")
	}
	return nil
}

// openUploads opens the uploads in data_dir. An unreadable upload affects only the jobs that use it, so it doesn't prevent startup.
func (c *Config) openUploads(s *store.Store, trust *tls.Config, log *slog.Logger) *upload.Group {
	one, team := c.uploadLimits()
	folder := &upload.Folder{
		Dir: upload.Dir(c.DataDir), Keys: s.Keys(), MaxSize: one << 20, Quota: team << 20,
		ImageQuota: cmp.Or(c.TeamImagesMiB, defaultTeamImagesMiB) << 20,
		Used:       upload.UsedIn(s),
		History:    upload.HistoryIn(s),
		Disk:       func() (free, margin int64) { return diskguard.Space(c.DataDir) },
	}
	if err := folder.Recover(); err != nil {
		log.Warn("cannot check all uploads", "error", err)
	}
	return &upload.Group{Folder: folder, Store: s, Log: log, Transport: &http.Transport{
		TLSClientConfig: trust, DialContext: dial, TLSHandshakeTimeout: 3 * time.Second, IdleConnTimeout: 20 * time.Second,
	}}
}
