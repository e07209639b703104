package replica

// Unknown stands in for the revision of the policies while a daemon's authorizer reports none.
const Unknown = "unknown"

// Revisions says which policies, teams and logins a master or an agent uses, whether they come from documents or from files. Each field is
// empty if the daemon has no such thing.
type Revisions struct {
	// Policies is the authorizer's revision, or Unknown.
	Policies string `json:"policies,omitempty"`
	// Teams is the revision of the shared teams. Teams in a file belong to the policies.
	Teams string `json:"teams,omitempty"`
	// Logins covers the shared logins, and the names and groups in credentials files.
	Logins string `json:"logins,omitempty"`
	// Secrets covers the secrets in a master's credentials files. It's made with a key that only the masters have, so nobody else can test
	// guesses against it.
	Secrets string `json:"secrets,omitempty"`
}
