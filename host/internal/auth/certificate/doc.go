// Package certificate issues and renews the certificates of a cluster, checks a daemon's configured certificates, and
// verifies clients' certificates. It imports only the standard library and internal/sys.
package certificate
