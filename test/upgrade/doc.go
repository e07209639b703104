// Package upgrade upgrades a running cluster from the latest release to the programs in bin/, and tests the release's plugins with
// those programs. It needs Linux, root and the git history.
//
// The first run builds the release under mezzo-test/ in the user's cache folder. To skip the build, set MEZZO_RELEASE_BIN
// to a folder with the release's programs. The variable is ignored if that folder holds a different release.
package upgrade
