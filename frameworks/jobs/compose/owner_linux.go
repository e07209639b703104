package compose

import (
	"fmt"
	"syscall"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// localOwner returns the owner of a path on this machine, or "".
func localOwner(path string) job.Owner {
	var s syscall.Stat_t
	if syscall.Stat(path, &s) != nil {
		return ""
	}
	return job.Owner(fmt.Sprintf("%d:%d", s.Uid, s.Gid))
}
