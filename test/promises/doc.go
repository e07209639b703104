// Package promises checks the two promises in CONTRIBUTING.md: programs that were written against a release keep working, and what
// a release has stored opens whole. It needs Linux, root, the programs in bin/ and the history in git.
//
// Formats whose readers are private are checked in their own packages, in promise_test.go. test/upgrade upgrades a running cluster.
package promises
