//go:build linux

package cluster

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
)

// certificates returns the folder with the files that all daemons use for TLS.
func (c *Cluster) certificates() string { return filepath.Join(c.Dir, "tls", "here") }

// useTLS creates certificates, and adds them to the site. The tests' clients use TLS for the cluster's addresses until the test ends.
func (c *Cluster) useTLS() {
	c.T.Helper()
	dir := c.certificates()
	if r := Command(c.T, "mezzo", "tls", "init", "--dir", filepath.Dir(dir), "--host", "here,127.0.0.1"); r.Status != 0 {
		c.T.Fatal(r)
	}
	block := fmt.Sprintf("\ntls {\ncert_file = \"%s/cert.pem\"\nkey_file = \"%[1]s/key.pem\"\nca_file = \"%[1]s/ca.pem\"\n}", dir)
	c.Site.Master += block
	c.Site.Agent += block
	c.secure(c.Address)
}

// secure makes Secure use TLS for an address.
func (c *Cluster) secure(address string) {
	c.T.Helper()
	ca, err := os.ReadFile(filepath.Join(c.certificates(), "ca.pem"))
	if err != nil {
		c.T.Fatal(err)
	}
	conf := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	conf.RootCAs.AppendCertsFromPEM(ca)
	secured.Store(address, conf)
	c.T.Cleanup(func() { secured.Delete(address) })
}
