package job

// Grants has the rights that a request gives to jobs, by job name. The rights are stored with the jobs, so that they can be revoked.
type Grants struct {
	// Claims lists only the jobs that have routes or are front doors.
	Claims map[string]ClaimGrant `json:"claims,omitempty"`
	// Heads maps each head job (one that starts other jobs) to the user whose rights it uses. That's nil if the user isn't signed in.
	Heads map[string]*Grantor `json:"heads,omitempty"`
}

// ClaimGrant has the arguments for Claims.Renewed.
type ClaimGrant struct {
	Made   []string `json:"made,omitempty"`
	Exempt []string `json:"exempt,omitempty"`
}
