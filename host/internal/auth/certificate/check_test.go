package certificate_test

import (
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/localca"
	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
)

var now = time.Date(2026, 12, 17, 12, 0, 0, 0, time.UTC)

// Files keeps the table below short.
type Files = certificate.Files

// filesOf returns the paths of the files in a machine's folder.
func filesOf(dir, machine string) Files {
	dir = filepath.Join(dir, machine)
	return Files{Cert: filepath.Join(dir, localca.CertFile), Key: filepath.Join(dir, localca.KeyFile), CA: filepath.Join(dir, localca.CAFile)}
}

func initialize(t *testing.T, dir string, at time.Time, machines ...certificate.Machine) {
	t.Helper()
	if _, err := localca.Init(dir, machines, at); err != nil {
		t.Fatal(err)
	}
}

// issue writes a certificate for a template and signs it with the CA in dir. It is for certificates that Init wouldn't
// create.
func issue(t *testing.T, dir string, template x509.Certificate) Files {
	t.Helper()
	ca, err := pemfile.KeyPair(filepath.Join(dir, localca.CAFile), filepath.Join(dir, localca.CAKeyFile))
	if err != nil {
		t.Fatal(err)
	}
	f := filesOf(t.TempDir(), "other")
	f.CA = filepath.Join(dir, localca.CAFile)
	key, err := certificate.OpenKey(f.Key)
	if err != nil {
		t.Fatal(err)
	}
	template.NotBefore, template.NotAfter = now.Add(-time.Hour), now.AddDate(1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, &template, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	if err := certificate.Save(f.Cert, certificate.Encode(der)); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestCheck(t *testing.T) {
	t.Parallel()
	dir, other := t.TempDir(), t.TempDir()
	initialize(t, dir, now, certificate.Machine{"a", "10.0.0.1"}, certificate.Machine{"b"})
	initialize(t, other, now, certificate.Machine{"a", "10.0.0.1"})
	good, b, theirs := filesOf(dir, "a"), filesOf(dir, "b"), filesOf(other, "a")
	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	both := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	ip := []net.IP{net.ParseIP("10.0.0.1")}
	const year = 365 * 24 * time.Hour
	for name, tt := range map[string]struct {
		files Files
		at    time.Duration
		want  string // "" for nothing
	}{
		"good":    {good, 0, ""},
		"soon":    {good, year - 5*24*time.Hour - time.Hour, "soon cert_file: the certificate expires in 5 days, on 2027-12-17"},
		"expired": {good, year + time.Hour, "cert_file: the certificate expired on 2027-12-17"},
		"not yet": {good, -48 * time.Hour, "cert_file: the certificate is not valid before 2026-12-17T11:00:00Z\nca_file: "},
		"another CA": {
			Files{Cert: good.Cert, Key: good.Key, CA: theirs.CA}, 0,
			`cert_file: verify the certificate, issued by "CN=Mezzo CA", with ca_file: certificate signed by unknown authority`,
		},
		"another key":     {Files{Cert: good.Cert, Key: b.Key, CA: good.CA}, 0, "key_file: private key does not match public key"},
		"no key":          {Files{Cert: good.Cert, Key: empty, CA: good.CA}, 0, "key_file: failed to find any PEM data in key input"},
		"no certificate":  {Files{Cert: empty, Key: good.Key, CA: good.CA}, 0, "cert_file: " + empty + " holds no PEM certificate"},
		"no CA":           {Files{Cert: good.Cert, Key: good.Key, CA: empty}, 0, "ca_file: " + empty + " holds no PEM certificate"},
		"not a CA":        {Files{Cert: good.Cert, Key: good.Key, CA: b.Cert}, 0, `ca_file: "CN=b" is not a CA certificate`},
		"absent":          {Files{Cert: "/absent", Key: good.Key, CA: good.CA}, 0, "cert_file: open /absent: no such file or directory"},
		"another host":    {b, 0, "cert_file: clients connect to 10.0.0.1, but the certificate is for b"},
		"no host":         {issue(t, dir, x509.Certificate{ExtKeyUsage: both}), 0, "cert_file: the certificate has no host names; it needs 10.0.0.1 as a subject alternative name"},
		"not for clients": {issue(t, dir, x509.Certificate{IPAddresses: ip, ExtKeyUsage: both[:1]}), 0, "cert_file: the certificate is not for clients"},
		"not for servers": {issue(t, dir, x509.Certificate{IPAddresses: ip, ExtKeyUsage: both[1:]}), 0, "cert_file: the certificate is not for servers"},
		"for any purpose": {issue(t, dir, x509.Certificate{IPAddresses: ip}), 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := ""
			for _, p := range certificate.Check(tt.files, certificate.Use{Hosts: []string{"10.0.0.1"}, Mutual: true}, now.Add(tt.at)) {
				if p.Soon {
					got += "soon "
				}
				got += fmt.Sprintf("%s: %v\n", p.File, p.Err)
			}
			if !strings.HasPrefix(got, tt.want) || strings.Count(got, "\n") > strings.Count(tt.want, "\n")+1 || tt.want == "" && got != "" {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
	if got := certificate.Check(Files{Cert: good.Cert, Key: good.Key, CA: theirs.CA}, certificate.Use{}, now); len(got) != 0 {
		t.Errorf("certificate of another CA, used only for HTTP: got %v, want no problems", got)
	}
}
