// Package upgrade upgrades a running cluster from a release to the programs in bin/, and tests the release's plugins with
// those programs. It uses the latest release, unless -release names another. It needs Linux, root and the git history.
//
// The first run builds the release under mezzo-test/ in the user's cache folder. To skip the build, set MEZZO_RELEASE_BIN
// to a folder with the release's programs. The variable is ignored if that folder holds a different release.
package upgrade
