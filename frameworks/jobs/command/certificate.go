package command

import (
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func describeCertificate(c job.CertificateStatus, now time.Time) string {
	text := "none"
	if c.Source != "" {
		validity := "valid until"
		if now.After(c.Expires) {
			validity = "expired at"
		}
		text = fmt.Sprintf("%s, issued by %q, %s %s", certificateSource(c), c.Issuer, validity, c.Expires.UTC().Format("2006-01-02 15:04 MST"))
	}
	if c.Problem != "" {
		text += "; " + c.Problem
	}
	if c.Retry.After(now) {
		text += "; next attempt at " + clock(c.Retry)
	}
	return text
}

func certificateSource(c job.CertificateStatus) string {
	switch {
	case c.Source == job.TLSACME:
		return "from ACME"
	case c.Secret == "":
		return "from a secret"
	case c.Problem != "":
		return "the last good one"
	}
	return "from the secret " + c.Secret
}
