package job

import (
	"reflect"
	"slices"
)

// ChecksAtAddress decides Version.ChecksAtAddress for a job's next version. j is nil for a new job. An unchanged task keeps
// its earlier value, so that a restart, a new secret or a new count can't move the checks to an address where they fail.
func ChecksAtAddress(j *Job, next *Spec) bool {
	if j != nil {
		for _, v := range slices.Backward(j.Versions) {
			if reflect.DeepEqual(v.Spec.Task.WithoutDigests(), next.Task.WithoutDigests()) {
				return v.ChecksAtAddress
			}
		}
	}
	// Leave Marathon's apps and pods out, because each of their checks specifies its own target.
	return next.Meta[AppKey] == "" && !next.Task.IsPod()
}

// SendsToAddress reports whether the check c goes to the same address that clients use.
func (v *Version) SendsToAddress(c *Check) bool {
	return v.ChecksAtAddress && !c.IsCommand() && !c.Loopback && !c.IPv6
}

// WhyNotReady finds an instance of the revision that has a failing check, and returns its message. It returns "" if there is none.
func WhyNotReady(instances []*Instance, revision int) string {
	for _, i := range instances {
		if i.Revision == revision && i.Phase == Running && i.Unmet != 0 && i.Message != "" {
			return i.Message
		}
	}
	return ""
}
