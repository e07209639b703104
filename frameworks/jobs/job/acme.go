package job

import (
	"cmp"
	"encoding/pem"
	"net/url"
	"regexp"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

const letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"

// emailAddress is a loose pattern that only catches typos. The certificate authority decides which addresses are valid.
var emailAddress = regexp.MustCompile(`^[^@\s<>,]+@[^@\s<>,]+$`)

// ACME makes the scheduler get and renew certificates for the routes of all teams. Setting `email` or `directory` turns
// it on, and means that you accept the certificate authority's terms.
type ACME struct {
	// Email is the address at which the certificate authority can reach you.
	Email string `json:"email,omitempty" hcl:"email,optional"`
	// Directory is the URL of the ACME server. By default, it's Let's Encrypt's URL.
	Directory string `json:"directory,omitempty" hcl:"directory,optional"`
	// CA holds the PEM certificates that verify the ACME server's own certificate. By default, the scheduler uses its machine's CAs.
	CA string `json:"ca,omitempty" hcl:"ca,optional"`
}

// normalizeACME checks the acme block. It removes an empty block, because a package may build the block from variables that aren't set.
func (d *FrontDoor) normalizeACME(p *problems) {
	if d.ACME == nil || *d.ACME == (ACME{}) {
		d.ACME = nil
		return
	}
	a := *d.ACME
	d.ACME = &a
	if a.Email != "" {
		p.require(emailAddress.MatchString(a.Email), "acme.email must be an address such as ops@example.com, not %.80q", a.Email)
	}
	if a.CA = string(textfile.Decode([]byte(a.CA))); a.CA != "" {
		p.require(a.Directory != "", "acme.ca needs a directory")
		first, _ := pem.Decode([]byte(a.CA))
		p.require(first != nil && first.Type == "CERTIFICATE", "acme.ca must be a certificate in PEM, not the name of a file")
		p.require(!strings.Contains(a.CA, "PRIVATE KEY"), "acme.ca must have only certificates, and no private key")
	}
	a.Directory = cmp.Or(a.Directory, letsEncrypt)
	u, err := url.Parse(a.Directory)
	p.require(err == nil && u.Scheme == "https" && u.Host != "" && u.User == nil,
		"acme.directory must be a URL such as https://ca.example.com/acme/directory, without a user or a password")
}
