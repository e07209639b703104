package frontdoor

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func having(certificates map[string][]byte) Certificates {
	return func([]Route) TLS { return TLS{Certificates: certificates} }
}

func TestWildcardsLeaveExactHostsAlone(t *testing.T) {
	t.Parallel()
	s := site{}
	s.run(t, "shop", "all", []string{"*.shop.test"}, answering(t, "all"))
	s.run(t, "shop", "api", []string{"*.shop.test/api"}, answering(t, "api"))
	s.run(t, "bank", "web", []string{"bank.shop.test/pay", "plain.shop.test"}, answering(t, "bank"))
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	roots, ofBank := x509.NewCertPool(), x509.NewCertPool()
	p := startDoor(t, New(s, having(map[string][]byte{
		"*.shop.test": certify(t, roots, "*.shop.test"), "bank.shop.test": certifyKey(t, ofBank, key, "bank.shop.test"),
	})), &job.FrontDoor{HTTPPort: 80, HTTPSPort: 8443, RedirectPort: 4443})
	p.roots = roots
	for url, want := range map[string]string{
		"https://one.shop.test/":       "200 all",
		"https://TWO.shop.test/api/v1": "200 api",
		"http://one.shop.test/a?b":     "308 https://one.shop.test:4443/a?b",
		"http://shop.test/":            "404 ",
		"http://a.b.shop.test/":        "404 ",
		"http://bank.shop.test/api":    "404 ",
		"http://plain.shop.test/api":   "200 bank",
		"https://plain.shop.test/":     "unrecognized name",
	} {
		p.expect(url, want)
	}
	if got := p.raw("/", "Host: *.shop.test"); !strings.HasPrefix(got, "400 ") {
		t.Errorf("the wildcard itself as a host: %s", got)
	}
	p.roots = ofBank
	p.expect("https://bank.shop.test/pay", "200 bank")
	p.expect("https://bank.shop.test/", "404 ")
}

// HAProxy must load the files no matter how many hosts under a wildcard have their own routes.
func TestWildcardWithManyExceptions(t *testing.T) {
	t.Parallel()
	s, roots := site{}, x509.NewCertPool()
	s.install(t)
	s.run(t, "shop", "all", []string{"*.shop.test"}, answering(t, "all"))
	certificates := having(map[string][]byte{"*.shop.test": certify(t, roots, "*.shop.test")})
	for n := range maxExceptions {
		s.run(t, "bank", fmt.Sprint("web", n), []string{fmt.Sprintf("h%048d.shop.test", n)})
	}
	p := startProxy(t, New(s, certificates))
	p.roots = roots
	p.expect("https://one.shop.test/", "200 all")

	s.run(t, "bank", "last", []string{"last.shop.test"})
	table := New(s, certificates)
	p.reload(table)
	p.expect("http://one.shop.test/", "200 all")
	if got := table.Status("shop", "all")[0].Problem; !strings.Contains(got, "it has only HTTP") {
		t.Errorf("got the problem %q", got)
	}
}
