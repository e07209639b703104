//go:build linux

package e2e

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func documentsAs(c *cluster.Cluster, who cluster.Login) replica.Client {
	c.T.Helper()
	masters, err := leader.New(leader.Config{Masters: []string{c.Address}, Principal: who.Principal, Secret: who.Secret})
	if err != nil {
		c.T.Fatal(err)
	}
	c.T.Cleanup(masters.Close)
	return replica.Client{Masters: masters}
}

// putDocument replaces a document regardless of its current version, and returns the new version.
func putDocument(t *testing.T, c replica.Client, key document.Key, audience document.Audience, data string) uint64 {
	t.Helper()
	old, _ := c.Get(t.Context(), key) // if this fails, so does the write
	version, err := c.Write(t.Context(), "put "+key.Name, document.Change{Key: key, Replaces: old.Version, Audience: audience, Data: []byte(data)})
	if err != nil {
		t.Fatal(err)
	}
	return version
}

func TestDocumentEndpoint(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, guarded(t))
	admin, tenant := documentsAs(c, operator), documentsAs(c, webTeam)
	note, private := document.Key{Owner: "site", Name: "notes/first"}, document.Key{Owner: "site", Name: "key"}
	putDocument(t, admin, private, document.Private, "private")
	awaited := make(chan string, 1)
	go func() {
		d, err := admin.Await(t.Context(), note, "")
		awaited <- fmt.Sprint(string(d.Data), err)
	}()
	putDocument(t, admin, note, document.Cluster, "hello")
	if got := <-awaited; got != "hello<nil>" {
		t.Errorf("the long poll returned %s", got)
	}
	if _, err := admin.Write(t.Context(), "", document.Change{Key: note, Delete: true}); !errors.Is(err, document.ErrConflict) {
		t.Errorf("a stale write: %v", err)
	}
	if all, err := tenant.List(t.Context()); err != nil || strings.Contains(fmt.Sprint(all), "site/key") || !strings.Contains(fmt.Sprint(all), "site/notes/first") {
		t.Errorf("the list is %v, %v", all, err)
	}
	creation := `{"changes":[{"owner":"site","name":"new","audience":"cluster"}]}`
	for _, x := range []struct {
		who                cluster.Login
		method, path, body string
		status             int
	}{
		{webTeam, "GET", "/documents/site/notes/first", "", 403},
		{webTeam, "GET", "/documents/mezzo/schedulers", "", 200},
		{webTeam, "POST", "/documents", creation, 403},
		{cluster.Login{}, "GET", "/documents", "", 401},
		{operator, "GET", "/documents/site/key", "", 403},
		{operator, "GET", "/documents/site", "", 400},
		{operator, "POST", "/documents", `{"changes":[]}`, 400},
		{operator, "POST", "/documents", `{"changes":[{"owner":"site","name":"new"}]}`, 400},
		{operator, "POST", "/documents", `{"changes":[` + strings.Repeat("{},", 10_000) + `{}]}`, 413},
	} {
		if r := cluster.Ask(t, x.method, c.Address, x.path, typeJSON, []byte(x.body), x.who.Header()...); r.Status != x.status {
			t.Errorf("%s %s %.60s by %q: got %d %s", x.method, x.path, x.body, x.who.Principal, r.Status, r.Body)
		}
	}
	mustPrint(t, c.Mezzo("document", "list"), `site/notes/first +\d+ +\w{16} +cluster +5`)
	if !strings.Contains(c.Master.Output(), "site/notes/first: put notes/first") {
		t.Error("the audit log lacks the note")
	}
	mustPrint(t, c.Mezzo("registry", "backup", filepath.Join(c.Dir, "backup")), "left out.*site/key")
	checkRecovery(c, creation)
}

// checkRecovery checks that the recovery token gives access to the documents without a login, but not to other endpoints.
func checkRecovery(c *cluster.Cluster, creation string) {
	t := c.T
	mustPrint(t, c.MezzoAs(webTeam, "document", "get", "site/notes/first", "--recover", c.Master.Args[1]), "^hello$")
	text, err := os.ReadFile(filepath.Join(c.Dir, "master", "registry", "recovery-token"))
	if err != nil {
		t.Fatal(err)
	}
	token := "Bearer " + strings.TrimSpace(string(text))
	for _, x := range []struct {
		path, token string
		status      int
	}{{"/documents", token + "0", 403}, {"/registry/backup", token, 401}, {"/documents", token, 200}} {
		if r := cluster.Ask(t, "POST", c.Address, x.path, typeJSON, []byte(creation), "Authorization", x.token); r.Status != x.status {
			t.Errorf("%s: got %d %s, want %d", x.path, r.Status, r.Body, x.status)
		}
	}
}

func TestRestoreRevertsDocuments(t *testing.T) {
	t.Parallel()
	keyFile := cluster.RaftKey(t, t.TempDir())
	c := cluster.New(t, cluster.Site{NoAuthorizer: true, Master: fmt.Sprintf("raft_listen = %q\nraft_key_file = %q", cluster.FreeAddress(t), keyFile)})
	mustPrint(t, c.Mezzo("master", "init", c.Master.Args[1]), "Created")
	c.Start()
	docs, private, backup := documentsAs(c, cluster.Login{}), document.Key{Owner: "site", Name: "key"}, filepath.Join(c.Dir, "backup")
	putDocument(t, docs, private, document.Private, "a private key")
	putDocument(t, docs, replica.Logins, document.Masters, `{"users":{"alice":{},"bob":{"hash":{"sum":"b2xk"}}}}`)
	putDocument(t, docs, replica.Teams, document.Cluster, `{"teams":{"web":{"members":["alice"]}}}`)
	mustPrint(t, c.Mezzo("registry", "backup", backup), "encrypted.*site/key")
	if text, _ := os.ReadFile(backup); strings.Contains(string(text), base64.StdEncoding.EncodeToString([]byte("a private key"))) {
		t.Error("the backup has the private key")
	}
	putDocument(t, docs, replica.Teams, document.Cluster, `{"teams":{"web":{},"db":{}}}`)
	lost := putDocument(t, docs, replica.Logins, document.Masters, `{"users":{"bob":{"hash":{"sum":"bmV3"}},"carol":{}}}`)
	c.Master.End(syscall.SIGTERM)

	dataDir := filepath.Join(c.Dir, "master")
	key, err := os.ReadFile(keyFile)
	if err := errors.Join(err, os.Rename(dataDir, dataDir+".old")); err != nil {
		t.Fatal(err)
	}
	restore := []string{"registry", "restore", "--compare", dataDir + ".old", c.Master.Args[1], backup}
	refuses := func(want ...string) {
		t.Helper()
		r := c.Mezzo(restore...)
		for _, text := range want {
			if r.Status != 1 || !strings.Contains(r.Stdout+r.Stderr, text) || cluster.Exists(dataDir) {
				t.Errorf("want %q and no change, got %s", text, r)
			}
		}
	}
	newKey := strings.Repeat("new-key-", 8)
	cluster.Write(t, filepath.Dir(keyFile), filepath.Base(keyFile), newKey)
	refuses("none of the keys", "--without-private")
	mustSay(t, c.Mezzo(append(restore, "--without-private")...), 1, "pass --yes")
	cluster.Write(t, filepath.Dir(keyFile), filepath.Base(keyFile), newKey+"\n"+string(key))
	refuses("user alice was removed, and can sign in again", "user bob gets the earlier secret back", "user carol is newer",
		"team db is newer", "the members of team web include alice again", "pass --yes")
	mustPrint(t, c.Mezzo(append(restore, "--yes")...), "Restored the cluster")
	copied, err := replica.Open(filepath.Join(dataDir, "documents"))
	if err != nil || string(copied.Get(private).Data) != "a private key" {
		t.Errorf("before its start, the master has %v, %v", copied.All(), err)
	}

	c.Master.Start()
	c.Wait()
	var logins struct{ Users map[string]any }
	if r := c.Mezzo("document", "get", "mezzo/logins"); json.Unmarshal([]byte(r.Stdout), &logins) != nil || logins.Users["alice"] == nil {
		t.Errorf("the logins are %s", r)
	}
	mustPrint(t, c.Mezzo("registry", "show"), "document +site/key +private")
	if next := putDocument(t, docs, replica.Logins, document.Masters, "{}"); next <= lost {
		t.Errorf("got version %d, and %d was in use", next, lost)
	}
}
