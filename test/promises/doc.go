// Package promises checks the two promises in CONTRIBUTING.md: programs that were written against the latest release keep working,
// and data that any release stored can be read without loss. It needs Linux, root, the programs in bin/ and the git history.
//
// Formats with unexported readers are checked in their own packages, in promise_test.go. test/upgrade upgrades a running cluster.
package promises
