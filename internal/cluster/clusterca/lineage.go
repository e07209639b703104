package clusterca

import (
	"cmp"
	"crypto/x509"
)

// Lineage identifies a cluster across all its CAs: it's the hash of the first one. Later CAs have it in their subject. It proves nothing.
func Lineage(ca *x509.Certificate) string {
	return cmp.Or(ca.Subject.SerialNumber, digits(Fingerprint(ca)))
}
