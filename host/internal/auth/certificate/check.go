package certificate

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Files are the paths of PEM files.
type Files struct {
	Cert, Key, CA string
}

// Use describes what a certificate is for.
type Use struct {
	// Hosts are the names and IP addresses that clients connect to.
	Hosts []string
	// Mutual is true if masters and agents check each other's certificates.
	Mutual bool
}

// Problem is a problem with one of the files.
type Problem struct {
	// File is "cert_file", "key_file" or "ca_file".
	File string
	Err  error
	// Soon is true if the file still works, but expires soon.
	Soon bool
}

// expiresSoon is how long before a certificate expires Check starts to warn.
const expiresSoon = 30 * 24 * time.Hour

// Check reads the files and returns all problems that prevent their use now, or will soon.
func Check(f Files, u Use, now time.Time) []Problem {
	cas, err := ReadFile(f.CA)
	caProblems := problem("ca_file", err)
	if err == nil {
		caProblems = CheckCA(cas, now)
	}
	chain, err := ReadFile(f.Cert)
	if err != nil {
		return append(problem("cert_file", err), caProblems...)
	}
	leaf := chain[0]
	problems := problem("cert_file", checkHosts(leaf, u.Hosts))
	if _, err := pemfile.KeyPair(f.Cert, f.Key); err != nil {
		problems = append(problems, Problem{File: "key_file", Err: trimPackage(err)})
	}
	dates := append(checkDates("cert_file", leaf, now), caProblems...)
	if u.Mutual && !slices.ContainsFunc(dates, func(p Problem) bool { return !p.Soon }) {
		problems = append(problems, problem("cert_file", checkMutual(chain, cas, now))...)
	}
	return append(problems, dates...)
}

// Expiry reads the files, and returns a function that gives the problems with their dates at some time.
// It leaves out files that it can't read, which Check reports.
func Expiry(f Files) func(now time.Time) []Problem {
	chain, _ := ReadFile(f.Cert)
	cas, _ := ReadFile(f.CA)
	return func(now time.Time) (problems []Problem) {
		if len(chain) > 0 {
			problems = checkDates("cert_file", chain[0], now)
		}
		if len(cas) > 0 {
			problems = append(problems, CheckCA(cas, now)...)
		}
		return problems
	}
}

func problem(file string, err error) []Problem {
	if err == nil {
		return nil
	}
	return []Problem{{File: file, Err: err}}
}

// ReadFile returns the certificates in a PEM file. A file without any is an error.
func ReadFile(path string) ([]*x509.Certificate, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	var certs []*x509.Certificate
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, trimPackage(err))
		}
		certs = append(certs, cert)
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("%s holds no PEM certificate", path)
	}
	return certs, nil
}

// CheckCA checks that the file has a valid CA. The others may have expired, as after a change of CA.
func CheckCA(certs []*x509.Certificate, now time.Time) []Problem {
	var best []Problem
	found := false
	for _, c := range certs {
		if !c.IsCA {
			continue
		}
		problems := checkDates("ca_file", c, now)
		if len(problems) == 0 {
			return nil
		}
		if !found || problems[0].Soon {
			found, best = true, problems
		}
	}
	if !found {
		return problem("ca_file", fmt.Errorf("%q is not a CA certificate", certs[0].Subject))
	}
	return best
}

func checkDates(file string, c *x509.Certificate, now time.Time) []Problem {
	const day = 24 * time.Hour
	switch left := c.NotAfter.Sub(now); {
	case now.Before(c.NotBefore):
		return problem(file, fmt.Errorf("the certificate is not valid before %s", c.NotBefore.Format(time.RFC3339)))
	case left < 0:
		return problem(file, fmt.Errorf("the certificate expired on %s", c.NotAfter.Format(time.DateOnly)))
	case left < expiresSoon:
		return []Problem{{File: file, Soon: true, Err: fmt.Errorf("the certificate expires in %d days, on %s",
			left/day, c.NotAfter.Format(time.DateOnly))}}
	}
	return nil
}

func checkHosts(c *x509.Certificate, hosts []string) error {
	for _, h := range hosts {
		if c.VerifyHostname(h) == nil {
			continue
		}
		names := slices.Clone(c.DNSNames)
		for _, ip := range c.IPAddresses {
			names = append(names, ip.String())
		}
		if len(names) == 0 {
			return fmt.Errorf("the certificate has no host names; it needs %s as a subject alternative name", h)
		}
		return fmt.Errorf("clients connect to %s, but the certificate is for %s", h, strings.Join(names, ", "))
	}
	return nil
}

// checkMutual verifies the certificate in the same way as the other end of a connection does.
func checkMutual(chain, cas []*x509.Certificate, now time.Time) error {
	roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
	for _, c := range cas {
		roots.AddCert(c)
	}
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	verify := func(usage x509.ExtKeyUsage) error {
		_, err := chain[0].Verify(x509.VerifyOptions{
			Roots: roots, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage},
		})
		return err
	}
	if err := verify(x509.ExtKeyUsageAny); err != nil {
		return fmt.Errorf("verify the certificate, issued by %q, with ca_file: %w", chain[0].Issuer, trimPackage(err))
	}
	if verify(x509.ExtKeyUsageServerAuth) != nil {
		return errors.New("the certificate is not for servers; it needs the extended key usage serverAuth")
	}
	if verify(x509.ExtKeyUsageClientAuth) != nil {
		return errors.New("the certificate is not for clients; masters and agents need the extended key usage clientAuth, too")
	}
	return nil
}

// trimPackage removes the name of the Go package from the start of an error.
func trimPackage(err error) error {
	text := strings.TrimPrefix(strings.TrimPrefix(err.Error(), "tls: "), "x509: ")
	if text == err.Error() {
		return err
	}
	return errors.New(text)
}
