// Package fetcher describes how a task's URIs get into its sandbox. Since whoever launches the task chooses the URIs, the agent
// doesn't fetch them itself: it sends a Job to the program mezzo-fetch, which is confined much as the task is, and does the work
// with package download.
package fetcher

import (
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
)

// Config holds the agent's settings for fetching. The zero value means the defaults.
type Config struct {
	// StallTimeout ends a download that receives nothing for this long; one minute by default.
	StallTimeout time.Duration
	// MaxBytes and MaxFiles limit what all URIs of a task together may write into its sandbox, including unpacked files;
	// 16 GiB and a million by default.
	MaxBytes int64
	MaxFiles int
	// GuardDisk stops downloads before they fill the disk.
	GuardDisk bool
	// Memory is how much memory fetching may use. The agent sets it for each job.
	Memory memory.Limit
	// SpareMemory is what the agent gives a job for a second attempt, if the task's own memory was less and not enough.
	SpareMemory memory.Limit
	// FrameworksHome is the folder that relative paths start from. If it's empty, relative paths are errors.
	FrameworksHome string
	// FilesAs, if not 0, is the user and group ID used to open the machine's files. It requires root and Linux.
	FilesAs uint32
	// Programs fetch URIs with other schemes, by scheme.
	Programs map[string]string
	// CAFile has the cluster's CA, which is trusted for uploads.
	CAFile string
}

// CheckPrograms returns an error if a site's programs can't be used.
func CheckPrograms(programs map[string]string) error {
	for scheme, program := range programs {
		if u, err := url.Parse(scheme + "://host"); err != nil || u.Scheme != scheme || slices.Contains(BuiltInSchemes, scheme) {
			return fmt.Errorf("%q isn't a scheme that can have a program; a valid one is hdfs", scheme)
		}
		if !filepath.IsAbs(program) {
			return fmt.Errorf("the program for %s, %q, isn't an absolute path", scheme, program)
		}
	}
	return nil
}

// HasProgram reports whether one of the site's programs fetches a URI.
func (c Config) HasProgram(uri string) bool {
	u, err := ParseURI(uri)
	return err == nil && c.Programs[u.Scheme] != ""
}
