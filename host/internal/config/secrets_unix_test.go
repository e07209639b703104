//go:build unix

package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadableSecretsAreWarnedOf(t *testing.T) {
	t.Parallel()
	const tls = "tls {\n cert_file = \"/c\"\n key_file = abspath(\"secret\")\n ca_file = \"/a\"\n}"
	const master = "plugin \"allocator\" \"drf\" {}\nmaster {\n data_dir = \"/d\"\n"
	const agent = "agent {\n work_dir = \"/w\"\n masters = [\"127.0.0.1:5050\"]\n"
	for _, text := range []string{
		master + tls,
		agent + tls,
		master + `authentication "basic" { credentials_file = abspath("secret") }`,
		agent + `authentication "basic" { credentials_file = abspath("secret") }`,
		master + "authentication \"jwt\" {\n key_file = abspath(\"secret\")\n issuer = \"i\"\n audience = \"a\"\n}",
		master + "authentication \"oidc\" {\n client_secret_file = abspath(\"secret\")\n issuer = \"https://i\"\n client_id = \"c\"\n}",
		agent + `images { docker_config = abspath("secret") }`,
	} {
		dir := t.TempDir()
		file, secret := filepath.Join(dir, "daemon.hcl"), filepath.Join(dir, "secret")
		for _, path := range []string{file, secret} {
			if err := os.WriteFile(path, []byte(text+"\n}\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for mode, warned := range map[os.FileMode]bool{0o600: false, 0o640: false, 0o644: true, 0o602: true} {
			if err := os.Chmod(secret, mode); err != nil {
				t.Fatal(err)
			}
			s, err := Load(file)
			if err != nil {
				t.Fatal(err)
			}
			if strings.Contains(strings.Join(s.Warnings, "\n"), "chmod 600 "+secret) != warned {
				t.Errorf("%s\nmode %o: warnings %q", text, mode, s.Warnings)
			}
		}
	}
}
