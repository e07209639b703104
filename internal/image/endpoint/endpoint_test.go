package endpoint

import (
	"net/url"
	"testing"
)

func TestIsPrivate(t *testing.T) {
	t.Parallel()
	for want, hosts := range map[bool][]string{
		true: {
			"10.1.2.3:9000", "127.0.0.2", "169.254.1.1", "0.0.0.0", "[::1]", "[::ffff:10.1.2.3]", "[fd00::1]:80", "[fe80::1%eth0]",
			"127.1", "2130706433", "0X7F000001", "0177.0.0.1", "127.0.0.1.", "localhost:80", "LocalHost.", "a.localhost",
		},
		false: {"192.0.2.1", "[2001:db8::1]:443", "minio", "s3.example.com:9000", "10.1.2.3.example.com", "cafe", "notlocalhost", "localhost.example"},
	} {
		for _, host := range hosts {
			if IsPrivate(&url.URL{Host: host}) != want {
				t.Errorf("%s: want %v", host, want)
			}
		}
	}
}

func TestCertsFolderStaysInside(t *testing.T) {
	t.Parallel()
	for _, registry := range []string{"", ".", "..", "../other"} {
		if folder := (Settings{CertsDir: "certs"}).CertsFolder(registry); folder != "" {
			t.Errorf("%q has the folder %s", registry, folder)
		}
	}
}

// If a host counts as insecure because of its address range, connections must stay in that range even if its DNS answer changes.
func TestStayInRanges(t *testing.T) {
	t.Parallel()
	s := Settings{Insecure: []string{"127.0.0.0/31"}}
	if s.stayInRanges("tcp", "127.0.0.1:443", nil) != nil || s.stayInRanges("tcp", "127.0.0.2:443", nil) == nil {
		t.Error("the range isn't enforced")
	}
}
