//go:build linux

package e2e

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

func TestAuthenticatorPlugin(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := signInSite{Cluster: cluster.New(t, cluster.Site{
		NoAuthorizer: true, Operator: cluster.Login{Principal: "operator", Secret: "s"},
		Master: fmt.Sprintf("authentication \"plugin\" { name = \"tokens\" }\nauthentication \"basic\" { credentials_file = %q }",
			cluster.Write(t, dir, "credentials", `{"credentials": [{"principal": "operator", "secret": "s"}]}`)),
	})}
	program := filepath.Join(dir, "authenticator-tokens")
	if err := os.Symlink(filepath.Join(cluster.Suite.Bin, "authenticator-tokens"), program); err != nil {
		t.Fatal(err)
	}
	accept := func(token string) {
		cluster.Write(t, s.Dir, "master.hcl", s.MasterConfig()+s.Plugin("authenticator", "tokens",
			fmt.Sprintf("binary = %q\nconfig {\nprincipal \"ci\" {\nsha256 = \"%x\"\ngroups = [\"ops\"]\n}\n}", program, sha256.Sum256([]byte(token)))))
	}
	accept("first")
	s.Start()
	s.expect(t, 200, "GET /flags", "X-Api-Key", "first")
	s.expect(t, 401, "GET /flags", "Authorization", "Bearer second")
	r := s.expect(t, 200, "POST /auth/session", "Authorization", "Bearer first")
	if !strings.Contains(r.Body, `"principal":"ci","groups":["ops"]`) {
		t.Error(r.Body)
	}
	cookie, _, _ := strings.Cut(r.Header.Get("Set-Cookie"), ";")
	s.expect(t, 200, "GET /flags", "Cookie", cookie)
	accept("second")
	if r := s.Mezzo("plugin", "reload", "authenticator", "tokens"); r.Status != 0 {
		t.Fatal(r)
	}
	s.expect(t, 401, "GET /flags", "Cookie", cookie)
	s.expect(t, 200, "GET /flags", "Authorization", "Bearer second")

	_ = os.Remove(program)
	cluster.Eventually(t, "tokens get status 503 without the plugin", func() error {
		children, _ := leak.Descendants(s.Master.PID())
		for _, p := range children {
			if strings.Contains(p.String(), "authenticator-tokens") {
				_ = syscall.Kill(p.PID, syscall.SIGKILL)
			}
		}
		if r := cluster.Ask(t, "GET", s.Address, "/flags", "", nil, "X-Api-Key", "third"); r.Status != 503 || r.Header.Get("Retry-After") == "" {
			return fmt.Errorf("%v, with %v", r, children)
		}
		return nil
	})
	if r := s.expect(t, 200, "GET /auth/session", "X-Api-Key", "third"); !strings.Contains(r.Body, `"unavailable":true`) {
		t.Error(r.Body)
	}
	s.expect(t, 200, "GET /flags", s.Site.Operator.Header()...)
}
