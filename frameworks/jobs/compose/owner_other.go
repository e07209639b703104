//go:build !linux

package compose

import "github.com/mezzo-cluster/mezzo/frameworks/jobs/job"

// localOwner returns "", because only on Linux do Docker's containers see the owners of the machine's files.
func localOwner(string) job.Owner { return "" }
