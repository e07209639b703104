// Package access enforces access control between the scheduler's APIs and a team's jobs. An HTTP handler gets a Team for its caller,
// and has no other way to read or change jobs. Each method asks the cluster's policies about the caller, and writes the audit records.
//
// The scheduler asks a master with the caller's own credentials, so it needs no rights of its own. If the policies don't govern
// jobs, the caller's rights in the team (see Standing) decide what's allowed, but the policies' deny rules still apply.
//
// This package imports job and scheduler, and neither of the APIs.
package access
