package version

import (
	"fmt"

	"golang.org/x/mod/semver"
)

// oldestPeer is the oldest release whose daemons work with this one's, so that a cluster can upgrade while its tasks run.
const oldestPeer = "v0.3.0"

// CheckPeer returns the error of TooOld if another daemon's version is of a release before oldestPeer. It accepts a version that
// names no release, such as a commit.
func CheckPeer(peer, version string) error {
	if semver.IsValid(version) && semver.Compare(semver.MajorMinor(version), semver.MajorMinor(oldestPeer)) < 0 {
		return TooOld(peer, version)
	}
	return nil
}

// TooOld returns the refusal of a daemon that is too old to work with this one. peer describes that daemon, as in "the agent".
func TooOld(peer, version string) error {
	return fmt.Errorf("%s runs %.60s, which is too old to work with %s: upgrade it to %s first (see docs/upgrade.md)",
		peer, version, Mezzo(), oldestPeer)
}
