// Package upgrade upgrades a running cluster of the release to the programs in bin/, and tests the release's plugins with them.
// It needs Linux, root and the history in git.
//
// The first run builds the release into mezzo-test in the user's cache folder. MEZZO_RELEASE_BIN can name a folder that has its programs.
package upgrade
