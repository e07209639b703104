package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestNestedPrefixesAreWarnedOf(t *testing.T) {
	t.Parallel()
	const master = "plugin \"allocator\" \"drf\" {}\nmaster {\n data_dir = \"/d\"\n"
	const agent = "agent {\n work_dir = \"/w\"\n masters = [\"127.0.0.1:5050\"]\n"
	for prefixes, warned := range map[[2]string]bool{
		{"acme-", "acme-eu-"}: true, {"acme-eu-", "acme-"}: true,
		{"acme:", "acme-eu:"}: false, {"acme:", "acme:"}: false, {"", "acme:"}: false,
	} {
		for _, text := range []string{master, agent} {
			for _, prefix := range prefixes {
				text += fmt.Sprintf("authentication \"basic\" {\n credentials_file = \"/c\"\n prefix = %q\n}\n", prefix)
			}
			s := load(t, text+"}\n")
			if strings.Contains(strings.Join(s.Warnings, "\n"), "can pose as") != warned {
				t.Errorf("%s\nwarnings: %q", text, s.Warnings)
			}
		}
	}
}

// A typo must not leave a certificate valid.
func TestBadSerialIsRefused(t *testing.T) {
	t.Parallel()
	for _, serial := range []string{"", "0xBAD", "serial=0BAD"} {
		got := loadError(t, fmt.Sprintf("plugin \"allocator\" \"drf\" {}\nmaster {\n data_dir = \"/d\"\n"+
			"authentication \"certificate\" {\n ca_file = \"/a\"\n revoked_serials = [%q]\n}\n}\n", serial))
		if !strings.Contains(got, "hexadecimal") {
			t.Errorf("%q: %s", serial, got)
		}
	}
}

func TestAllowAnonymous(t *testing.T) {
	t.Parallel()
	const agent = "agent {\n work_dir = \"/w\"\n masters = [\"127.0.0.1:5050\"]\n"
	const basic = "authentication \"basic\" {\n credentials_file = \"/c\"\n}\n"
	for text, want := range map[string]string{
		`allow_anonymous = ["reads"]`:              "needs an authentication block",
		basic + `allow_anonymous = ["frameworks"]`: `"frameworks" is not one of`,
	} {
		if got := loadError(t, agent+text+"\n}\n"); !strings.Contains(got, want) {
			t.Errorf("%s: %s", text, got)
		}
	}
	if s := load(t, agent+basic+"allow_anonymous = [\"writes\"]\n}\n"); !strings.Contains(strings.Join(s.Warnings, "\n"), "no authorizer") {
		t.Errorf("warnings: %q", s.Warnings)
	}
}
