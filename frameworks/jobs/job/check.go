package job

import (
	"reflect"
	"slices"
)

// ChecksAtAddress decides Version.ChecksAtAddress for a job's next version. j is nil for a new job. If the task is unchanged, the
// earlier value is kept. Otherwise, a restart, a new secret or a new count could move the checks to an address where they fail.
func ChecksAtAddress(j *Job, next *Spec) bool {
	if j != nil {
		for _, v := range slices.Backward(j.Versions) {
			if reflect.DeepEqual(v.Spec.Task, next.Task) {
				return v.ChecksAtAddress
			}
		}
	}
	// Marathon's apps and pods specify a target for each check.
	return next.Meta[AppKey] == "" && !next.Task.IsPod()
}

// SendsToAddress reports whether the check c goes to the same address that clients use.
func (v *Version) SendsToAddress(c *Check) bool {
	return v.ChecksAtAddress && !c.IsCommand() && !c.Loopback && !c.IPv6
}

// WhyNotReady returns the latest message of a failing check on one of the revision's instances, or "" if there is none.
func WhyNotReady(instances []*Instance, revision int) string {
	for _, i := range instances {
		if i.Revision == revision && i.Phase == Running && i.Unmet != 0 && i.Message != "" {
			return i.Message
		}
	}
	return ""
}
