// Package journal keeps a daemon from waiting for journald. It imports only the standard library.
package journal
