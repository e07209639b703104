// Package certificate creates and renews the certificates of a cluster, checks those that a daemon is configured with, and verifies
// those of its clients. It imports only the standard library and internal/sys.
package certificate
