package certificate

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"time"
)

// ClockSkew is how early certificates start to be valid, for machines whose clocks are behind.
const ClockSkew = time.Hour

// Machine lists the names and IP addresses that others use to reach a machine of the cluster. The first one is its
// name.
type Machine []string

var hostName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9_-]*[A-Za-z0-9])?(\.[A-Za-z0-9]([A-Za-z0-9_-]*[A-Za-z0-9])?)*$`)

// Check returns an error unless a certificate can have the names.
func (m Machine) Check() error {
	if len(m) == 0 {
		return errors.New("a machine has no name")
	}
	for _, host := range m {
		if net.ParseIP(host) == nil && !hostName.MatchString(host) {
			return fmt.Errorf("%q is neither a host name nor an IP address", host)
		}
	}
	return nil
}

// Template describes the machine's certificate.
func (m Machine) Template(now, expires time.Time) *x509.Certificate {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: m[0]}, NotBefore: now.Add(-ClockSkew), NotAfter: expires,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range m {
		ip := net.ParseIP(host)
		switch {
		case slices.Contains(template.DNSNames, host), slices.ContainsFunc(template.IPAddresses, ip.Equal):
		case ip != nil:
			template.IPAddresses = append(template.IPAddresses, ip)
		default:
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return template
}
