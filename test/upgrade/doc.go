// Package upgrade upgrades a running cluster of a release to the programs in bin/, and tests the release's plugins with them.
// That is the latest release, unless -release names another. It needs Linux, root and the history in git.
//
// The first run builds the release into mezzo-test in the user's cache folder. MEZZO_RELEASE_BIN can name a folder that has its programs;
// a folder with another release is ignored.
package upgrade
