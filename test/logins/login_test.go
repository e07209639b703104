//go:build linux

package logins

import (
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/oauth2-proxy/mockoidc"

	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// startWithTLS starts a cluster whose master includes the CA in its certificate chain, and returns the CA's fingerprint.
func startWithTLS(t *testing.T) (_ *cluster.Cluster, fingerprint string) {
	t.Helper()
	site := movingSite(t)
	site.TLS = true
	c := cluster.New(t, site)
	dir := filepath.Join(c.Dir, "tls", "here")
	ca := readFile(t, dir, "ca.pem")
	cluster.Write(t, dir, "cert.pem", readFile(t, dir, "cert.pem")+ca)
	c.Start()
	block, _ := pem.Decode([]byte(ca))
	return c, fmt.Sprintf("sha256:%x", sha256.Sum256(block.Bytes))
}

func TestLogin(t *testing.T) {
	t.Parallel()
	c, fingerprint := startWithTLS(t)
	alice, p := addUser(t, c, "alice"), newPerson(t)
	if got := statusOf(t, operator, c.Agents[0].Address, "/flags"); got != http.StatusOK {
		t.Errorf("the agent can't ask the master over TLS: status %d", got)
	}

	expect(t, p.login(alice, c.Address), 1, "pass --fingerprint")
	expect(t, p.login(alice, c.Address, "--fingerprint", "sha256:"+strings.Repeat("0", 64)), 1, "no secret was sent")
	expect(t, p.login(cluster.Login{Principal: "alice", Secret: "wrong"}, c.Address, "--fingerprint", fingerprint), 1, "refused the login")
	expect(t, p.run("login", "list"), 0, "no saved logins")

	terminal := cluster.InTerminal(t, p.cmd("login", c.Address, "--name", "prod"))
	for _, step := range [][2]string{{fingerprint, "yes"}, {"Name: ", "alice"}, {"Secret of alice: ", alice.Secret}} {
		terminal.Expect(step[0])
		terminal.Type(step[1] + "\n")
	}
	terminal.Exits(0)
	if info, err := os.Stat(filepath.Join(p.dir, "logins", "prod.json")); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("the login isn't a private file: %v, %v", info, err)
	}
	expect(t, p.run("whoami"), 0, "alice")
	expect(t, p.run("ps", "--master", c.Address), 0, "")
	expect(t, p.run("login", "list", "-o", "wide"), 0, fingerprint)

	expect(t, p.login(operator, c.Address, "--name", "admin"), 0, "Logged in as operator") // the CA is known now
	expect(t, p.run("user", "list"), 0, "alice")
	expect(t, p.run("whoami", "--login", "prod"), 0, "alice")
	expect(t, p.run("whoami", "--principal", "alice", "--secret-file", cluster.Write(t, t.TempDir(), "secret", alice.Secret)), 0, "alice")
	t.Run("other cluster", func(t *testing.T) { otherCluster(t, p) })

	expect(t, p.run("logout"), 0, `Deleted the login "admin"`)
	expect(t, p.run("login", "use", "admin"), 1, "no saved login")
	expect(t, p.run("login", "use", "prod"), 0, "")
	expect(t, p.login(alice), 0, `use the login "prod"`)
	expect(t, p.login(operator), 0, `use the login "127.0.0.1-`) // this must not overwrite alice's saved login
	expect(t, p.run("login", "use", "prod"), 0, "")
	expect(t, p.run("whoami"), 0, "alice")
}

// otherCluster checks that a saved secret is never sent to another cluster's server.
func otherCluster(t *testing.T, p person) {
	t.Helper()
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Errorf("%s has got credentials", r.URL)
		}
		_, _ = io.WriteString(w, "{}")
	})
	plain, secure := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	defer plain.Close()
	defer secure.Close()
	expect(t, p.run("whoami", "--master", plain.URL), 0, "doesn't authenticate")
	expect(t, p.run("whoami", "--master", plain.URL, "--login", "prod"), 2, "another cluster")
	expect(t, p.run("job", "status", "--scheduler", plain.URL), 2, "aren't sent there")
	expect(t, p.run("job", "status", "--scheduler", secure.URL), 1, "unknown CA")
	expect(t, p.run("login", plain.URL, "--name", "prod"), 1, "another cluster")
}

func TestSingleSignOn(t *testing.T) {
	t.Parallel()
	provider, err := mockoidc.Run()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = provider.Shutdown() })
	site := movingSite(t)
	site.Master += fmt.Sprintf("authentication \"oidc\" {\nissuer = %q\nclient_id = %q\nclient_secret_file = %q\nprefix = \"sso:\"\n}",
		provider.Issuer(), provider.ClientID, cluster.Write(t, t.TempDir(), "secret", provider.ClientSecret))
	c, p := cluster.Start(t, site), newPerson(t)

	_, finishOther := beginSignOn(t, newPerson(t), c)
	stolen, _ := beginSignOn(t, newPerson(t), c)
	if finishOther(stolen) == nil {
		t.Error("a code works in another terminal")
	}
	code, finish := beginSignOn(t, p, c)
	if err := finish(code); err != nil {
		t.Fatal(err)
	}
	expect(t, p.run("whoami"), 0, "sso:"+mockoidc.DefaultUser().Subject)

	names, _ := filepath.Glob(filepath.Join(p.dir, "logins", "*.json"))
	var saved savedlogin.Login
	if err := json.Unmarshal([]byte(readFile(t, names[0])), &saved); err != nil {
		t.Fatal(err)
	}
	if r := cluster.Ask(t, http.MethodGet, c.Agents[0].Address, "/flags", "", nil, "Authorization", "Bearer "+saved.SignOn.Token); r.Status != http.StatusOK {
		t.Errorf("the agent refuses the token: %d %s", r.Status, r.Body)
	}
	saved.SignOn.Token, saved.SignOn.Expires = "expired", time.Now().Add(-time.Hour)
	text, _ := json.Marshal(saved)
	cluster.Write(t, filepath.Dir(names[0]), filepath.Base(names[0]), string(text))
	expect(t, p.run("whoami"), 0, "sso:")
	if strings.Contains(readFile(t, names[0]), `"expired"`) {
		t.Error("the renewed token wasn't saved")
	}
	renewInPython(t, p, names[0], c.Agents[0].Address)
}

// renewInPython checks that the Python client renews a saved login's expired token when it calls a server.
func renewInPython(t *testing.T, p person, file, server string) {
	t.Helper()
	var saved savedlogin.Login
	if err := json.Unmarshal([]byte(readFile(t, file)), &saved); err != nil {
		t.Fatal(err)
	}
	saved.SignOn.Token, saved.SignOn.Expires = "expired", time.Now().Add(-time.Hour)
	text, _ := json.Marshal(saved)
	cluster.Write(t, filepath.Dir(file), filepath.Base(file), string(text))
	cmd := exec.CommandContext(t.Context(), "/usr/bin/python3", "-Bc",
		"from mezzo_framework.jobs import Client; Client().call('GET', '/flags')")
	cmd.Env = append(p.cmd().Env, "PATH="+cluster.Suite.Bin, "PYTHONPATH=../../sdk/python", "MEZZO_SCHEDULER="+server)
	if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(readFile(t, file), `"expired"`) {
		t.Errorf("Python hasn't renewed the token: %v\n%s", err, out)
	}
}

// beginSignOn starts `mezzo login`, fetches the URL that it prints, and returns the code on that page. The finish function
// enters a code at the command's prompt, and waits for the command to exit.
func beginSignOn(t *testing.T, p person, c *cluster.Cluster) (code string, finish func(code string) error) {
	t.Helper()
	screen, err := os.Create(filepath.Join(t.TempDir(), "screen"))
	if err != nil {
		t.Fatal(err)
	}
	defer screen.Close()
	cmd := p.cmd("login", "http://"+c.Address)
	cmd.Stderr = screen
	keys, _ := cmd.StdinPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	var page string
	cluster.Eventually(t, "the command shows an address", func() error {
		if page = regexp.MustCompile(`http://\S+\?\S+`).FindString(readFile(t, screen.Name())); page == "" {
			return fmt.Errorf("it shows %q", readFile(t, screen.Name()))
		}
		return nil
	})
	resp, err := (&http.Client{Transport: cluster.Client.Transport}).Get(page)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	shown, _ := io.ReadAll(resp.Body)
	return regexp.MustCompile(`(?m)^0\.\S+$`).FindString(string(shown)), func(code string) error {
		_, _ = io.WriteString(keys, code+"\n")
		if err := cmd.Wait(); err != nil {
			return fmt.Errorf("%w: %s\nthe browser showed: %s", err, readFile(t, screen.Name()), shown)
		}
		return nil
	}
}
