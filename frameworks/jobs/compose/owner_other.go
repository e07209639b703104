//go:build !linux

package compose

import "github.com/mezzo-cluster/mezzo/frameworks/jobs/job"

// localOwner returns "", because Docker containers see the host's file owners only on Linux.
func localOwner(string) job.Owner { return "" }
