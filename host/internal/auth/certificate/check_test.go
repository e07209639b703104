package certificate

import (
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// issue writes a certificate for a template and signs it with the CA in dir. It is for certificates that Init wouldn't
// create.
func issue(t *testing.T, dir string, template x509.Certificate) Files {
	t.Helper()
	ca, _, err := openAuthority(dir, now)
	if err != nil {
		t.Fatal(err)
	}
	template.NotBefore, template.NotAfter = now.Add(-time.Hour), now.Add(machineValidity)
	key, der, err := ca.sign(&template)
	if err != nil {
		t.Fatal(err)
	}
	f := Files{Cert: filepath.Join(t.TempDir(), CertFile), Key: filepath.Join(t.TempDir(), KeyFile), CA: filepath.Join(dir, CAFile)}
	if err := writePEM(f.Cert, "CERTIFICATE", der, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := writeKey(f.Key, key); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestCheck(t *testing.T) {
	t.Parallel()
	dir, other := t.TempDir(), t.TempDir()
	initialize(t, dir, now, Machine{"a", "10.0.0.1"}, Machine{"b"})
	initialize(t, other, now, Machine{"a", "10.0.0.1"})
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
		"good":            {good, 0, ""},
		"soon":            {good, year - 5*24*time.Hour - time.Hour, "soon cert_file: the certificate expires in 5 days, on 2027-12-17"},
		"expired":         {good, year + time.Hour, "cert_file: the certificate expired on 2027-12-17"},
		"not yet":         {good, -48 * time.Hour, "cert_file: the certificate is not valid before 2026-12-17T11:00:00Z\nca_file: "},
		"another CA":      {Files{good.Cert, good.Key, theirs.CA}, 0, `cert_file: verify the certificate, issued by "CN=Mezzo CA", with ca_file: certificate signed by unknown authority`},
		"another key":     {Files{good.Cert, b.Key, good.CA}, 0, "key_file: private key does not match public key"},
		"no key":          {Files{good.Cert, empty, good.CA}, 0, "key_file: failed to find any PEM data in key input"},
		"no certificate":  {Files{empty, good.Key, good.CA}, 0, "cert_file: " + empty + " holds no PEM certificate"},
		"no CA":           {Files{good.Cert, good.Key, empty}, 0, "ca_file: " + empty + " holds no PEM certificate"},
		"not a CA":        {Files{good.Cert, good.Key, b.Cert}, 0, `ca_file: "CN=b" is not a CA certificate`},
		"absent":          {Files{"/absent", good.Key, good.CA}, 0, "cert_file: open /absent: no such file or directory"},
		"another host":    {b, 0, "cert_file: clients connect to 10.0.0.1, but the certificate is for b"},
		"no host":         {issue(t, dir, x509.Certificate{ExtKeyUsage: both}), 0, "cert_file: the certificate has no host names; it needs 10.0.0.1 as a subject alternative name"},
		"not for clients": {issue(t, dir, x509.Certificate{IPAddresses: ip, ExtKeyUsage: both[:1]}), 0, "cert_file: the certificate is not for clients"},
		"not for servers": {issue(t, dir, x509.Certificate{IPAddresses: ip, ExtKeyUsage: both[1:]}), 0, "cert_file: the certificate is not for servers"},
		"for any purpose": {issue(t, dir, x509.Certificate{IPAddresses: ip}), 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := ""
			for _, p := range Check(tt.files, Use{Hosts: []string{"10.0.0.1"}, Mutual: true}, now.Add(tt.at)) {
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
	if got := Check(Files{good.Cert, good.Key, theirs.CA}, Use{}, now); len(got) != 0 {
		t.Errorf("certificate of another CA, used only for HTTP: got %v, want no problems", got)
	}
}
