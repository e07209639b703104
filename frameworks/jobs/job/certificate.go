package job

import "time"

// CertificateStatus says which certificate the front door has for a host.
type CertificateStatus struct {
	Host string `json:"host"`
	// Source is acme or secret. It's empty if the host has no certificate.
	Source string `json:"source,omitempty"`
	// Secret names the team's secret that is expected to contain the certificate.
	Secret  string    `json:"secret,omitempty"`
	Issuer  string    `json:"issuer,omitempty"`
	Starts  time.Time `json:"starts,omitzero"`
	Expires time.Time `json:"expires,omitzero"`
	// Problem says why the host has no certificate, or can't get a newer one.
	Problem string `json:"problem,omitempty"`
	// Retry is when ACME is tried again after a failure.
	Retry time.Time `json:"retry,omitzero"`
}
