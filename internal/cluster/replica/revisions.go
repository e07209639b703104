package replica

import "time"

// Unknown is used as the policy revision while a daemon's authorizer doesn't report a revision.
const Unknown = "unknown"

// Revisions identifies the policies, teams and logins that a master or an agent uses. They may come from documents or
// from files. A field is empty if it doesn't apply to the daemon.
type Revisions struct {
	// Policies is the authorizer's revision, or Unknown.
	Policies string `json:"policies,omitempty"`
	// Teams is the revision of the shared teams. Teams that are defined in a file count as part of Policies.
	Teams string `json:"teams,omitempty"`
	// Logins covers the shared logins, and the names and groups in credentials files.
	Logins string `json:"logins,omitempty"`
	// Secrets is the revision of the secrets in a master's credentials files. Computing it requires a key that only the
	// masters have, so nobody else can use the revision to guess the secrets.
	Secrets string `json:"secrets,omitempty"`
	// Settings is nil for a daemon that doesn't follow the cluster's file.
	Settings *SettingsReport `json:"settings,omitempty"`
	// Backup is nil except for a master that keeps backups.
	Backup *BackupReport `json:"backup,omitempty"`
}

// BackupReport describes the latest backup of the cluster on a master's machine.
type BackupReport struct {
	// File is empty if there is no backup with the cluster's present key. Restic names the variables of the repository that has it, too.
	File   string    `json:"file,omitempty"`
	Restic string    `json:"restic,omitempty"`
	Taken  time.Time `json:"taken,omitzero"`
	// Deadline is when the next backup is overdue.
	Deadline time.Time `json:"deadline,omitzero"`
	// Reason says why the last attempt didn't succeed. Failed is false if the cluster just wasn't ready, as during an election.
	Reason string `json:"reason,omitempty"`
	Failed bool   `json:"failed,omitempty"`
}
