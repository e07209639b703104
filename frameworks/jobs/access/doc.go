// Package access stands between the scheduler's APIs and a team's jobs. A route gets a Team for its caller, and nothing else with which
// it could read or change jobs. Each method asks the cluster's policies about the caller, and writes the audit records.
//
// The scheduler asks a master with the caller's own credentials, so it needs no rights of its own. If the policies don't govern jobs, the
// caller's Standing takes the place of their allow rules, and their deny rules still apply.
//
// It imports job and scheduler, and neither of the APIs.
package access
