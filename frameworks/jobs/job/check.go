package job

import (
	"reflect"
	"slices"
)

// ChecksAtAddress returns the value of Version.ChecksAtAddress for a job's next version. j is nil for a new job. An unchanged task keeps
// its earlier value. Otherwise, a restart, a new secret or a new count could send the checks to another address, where they might fail.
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

// SendsToAddress reports whether one of the version's checks goes to the address that clients get.
func (v *Version) SendsToAddress(c *Check) bool {
	return v.ChecksAtAddress && !c.IsCommand() && !c.Loopback && !c.IPv6
}

// WhyNotReady returns the last result of a failing check among the instances of a revision, or "" if there is none.
func WhyNotReady(instances []*Instance, revision int) string {
	for _, i := range instances {
		if i.Revision == revision && i.Phase == Running && i.Unmet != 0 && i.Message != "" {
			return i.Message
		}
	}
	return ""
}
