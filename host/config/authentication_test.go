package config

import (
	"fmt"
	"os"
	"path/filepath"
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
			file := filepath.Join(t.TempDir(), "daemon.hcl")
			if err := os.WriteFile(file, []byte(text+"}\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			s, err := Load(file)
			if err != nil {
				t.Fatal(err)
			}
			if strings.Contains(strings.Join(s.Warnings, "\n"), "can pose as") != warned {
				t.Errorf("%s\nwarnings: %q", text, s.Warnings)
			}
		}
	}
}
