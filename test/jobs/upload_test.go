//go:build linux

package jobs

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// project is a user's folder with a job file.
type project struct {
	t   *testing.T
	dir string
}

func newProject(t *testing.T) project {
	p := project{t, t.TempDir()}
	p.write("code/run.sh", "#!/bin/sh\nset -e\n[ \"$(cat lib/word)\" = \"$1\" ]\n[ ! -e secret.env ]\necho result >lib/out\n")
	must(t, os.Chmod(filepath.Join(p.dir, "code/run.sh"), 0o755))
	p.write("code/lib/word", "one")
	p.write("code/.gitignore", "*.env")
	p.write("code/secret.env", "x")
	p.write("app.conf", "setting")
	return p
}

func (p project) write(name, content string) string {
	path := filepath.Join(p.dir, name)
	must(p.t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(p.t, os.WriteFile(path, []byte(content), 0o644))
	return path
}

// job writes the file of a batch job. In its settings and its task, a semicolon followed by two spaces ends a line.
func (p project) job(name, settings, task string) string {
	return p.write("job.hcl", strings.ReplaceAll(fmt.Sprintf("job %q {;  type = \"batch\";  %s;  task {;  %s;  };  }", name, settings, task), ";  ", "\n"))
}

func (p project) addNoise(name string, size int) {
	noise := make([]byte, size)
	_, _ = rand.Read(noise)
	p.write(name, string(noise))
}

func uploadsOf(s *cluster.Jobs, team string) []string {
	files, _ := filepath.Glob(filepath.Join(s.DataDir, "uploads", team, "*"))
	return files
}

// startUploadSite starts three schedulers with TLS and encryption, for the "ml" and "shop" teams. Neither team's tasks
// may run as the machine's root user.
func startUploadSite(t *testing.T) (*cluster.Cluster, []*cluster.Jobs, map[string]leader.Login) {
	dir := t.TempDir()
	says(t, cluster.Command(t, "mezzo", "tls", "init", "--dir", dir, "--host", "here,127.0.0.1"), 0)
	files := fmt.Sprintf("cert_file = \"%s/cert.pem\"\nkey_file = \"%[1]s/key.pem\"\nca_file = \"%[1]s/ca.pem\"\n", filepath.Join(dir, "here"))
	logins, entries := map[string]leader.Login{}, []string{}
	settings := files + fmt.Sprintf("admins = [\"operator\"]\nencryption_key_file = %q\n", cluster.RaftKey(t, t.TempDir()))
	for name, principal := range map[string]string{"operator": "operator", "ml": "web", "shop": "shop"} {
		logins[name] = leader.Login{Principal: principal, SecretFile: cluster.Write(t, dir, name, name+"-secret"), CAFile: filepath.Join(dir, "here", "ca.pem")}
		entries = append(entries, fmt.Sprintf(`{"principal": %q, "secret": "%s-secret"}`, principal, name))
		if name != "operator" {
			settings += fmt.Sprintf("team %q {\nprincipal = %q\nsecret_file = %q\n}\n", name, principal, logins[name].SecretFile)
		}
	}
	credentials := cluster.Write(t, dir, "credentials", `{"credentials": [`+strings.Join(entries, ",")+`]}`)
	secure := fmt.Sprintf("tls {\n%s}\nauthentication \"basic\" { credentials_file = %q }\n", files, credentials)
	c := newCluster(t, cluster.Site{Master: secure + fmt.Sprintf("agent_listen = %q", cluster.FreeAddress(t)), Agent: secure})
	cluster.Write(t, c.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {
		"web": {"roles": ["eng/web"], "users": ["web", "nobody"], "volumes": ["local/web-"]},
		"shop": {"roles": ["shop"], "users": ["nobody"]}}}`)
	t.Cleanup(func() {
		c.Agents[0].End(syscall.SIGUSR1)
		c.Master.End(syscall.SIGTERM)
		os.RemoveAll(c.MasterRuntime())
	})
	c.Master.Start()
	c.Agents[0].Start()
	return c, startGroup(c, 3, settings), logins
}

func TestUploads(t *testing.T) {
	t.Parallel()
	c, all, logins := startUploadSite(t)
	n := newUser(t, logins["operator"], all...).leader()
	first, second, third := all[n], all[(n+1)%3], all[(n+2)%3]
	ml, shop, p := newUser(t, logins["ml"], second, third), newUser(t, logins["shop"], second, third), newProject(t)
	p.addNoise("code/weights", 6<<20) // over the size limit for other requests

	t.Log("a plan sends nothing, and an array downloads once")
	array := p.job("array", "count = 4", `command = "./run.sh one";  upload "code" {}`)
	if says(t, ml.mezzo("job", "plan", array), 0, "new job"); len(uploadsOf(first, "ml")) > 0 {
		t.Error("a plan has sent the upload")
	}
	says(t, ml.mezzo("job", "run", array), 0, `uploaded "code": 4 files, 6 MiB`)
	if log := fetcherLogs(t, c); strings.Count(log, "/content'") != 1 || strings.Count(log, "Found it in the cache") != 4 || !strings.Contains(log, "agent:xxxxx@") {
		t.Errorf("four instances should share a download, and not log its token:\n%s", log)
	}
	uploadsInImages(t, ml, p)
	uploadsArePrivate(t, ml, shop, p)

	t.Log("an upload is accepted while one scheduler is down, and outlives the scheduler that took it")
	third.Kill()
	p.write("code/lib/word", "two")
	says(t, ml.mezzo("job", "run", p.job("later", `parameter "WORD" {}`, `command = "./run.sh $WORD";  upload "code" {}`)), 0, "uploaded")
	first.Kill()
	third.Start()
	cluster.Eventually(t, "the scheduler that was down copies the upload unasked", func() error {
		if has, want := uploadsOf(third, "ml"), uploadsOf(second, "ml"); len(has) != len(want) {
			return fmt.Errorf("it has %v, and the other one has %v", has, want)
		}
		return nil
	})
	says(t, ml.mezzo("job", "dispatch", "later", "WORD=two"), 0, "succeeded")

	t.Log("a job needs a majority of copies")
	for _, s := range []*cluster.Jobs{second, third} {
		var health map[string]bool
		if must(t, newUser(t, logins["ml"], s).client.Get(t.Context(), "/health", &health)); !health["leader"] {
			must(t, os.WriteFile(filepath.Join(s.DataDir, "uploads", "shop"), nil, 0o600)) // a file here blocks the team's folder
		}
	}
	says(t, shop.mezzo("job", "run", p.job("site", "", `command = "true";  upload "app.conf" {}`)), 1, "2 schedulers must have the upload, but only 1")
}

// fetcherLogs returns what the tasks on the first agent have in stderr.
func fetcherLogs(t *testing.T, c *cluster.Cluster) string {
	var all strings.Builder
	must(t, filepath.WalkDir(c.Agents[0].Dir, func(path string, e fs.DirEntry, _ error) error {
		if e != nil && e.Name() == ".fetch.log" && strings.Contains(path, "/runs/") {
			text, _ := os.ReadFile(path)
			all.Write(text)
		}
		return nil
	}))
	return all.String()
}

func uploadsInImages(t *testing.T, u *user, p project) {
	t.Log("uploads appear in the working directory and at paths, for any user, in a user namespace")
	asRoot, asApp := pushImage(t, v1.Config{WorkingDir: "/etc"}), pushImage(t, v1.Config{User: "app"})
	const mounts = `upload "code" { path = "/app" };  upload "app.conf" {;  path = "/etc/app/app.conf";  read_only = true;  }`
	const useMounts = `command = "cd /app && ./run.sh one && [ $(cat /etc/app/app.conf) = setting ] && ! echo x >/etc/app/app.conf"`
	for n, task := range []string{
		fmt.Sprintf(`image = %q;  command = "./run.sh one && ! busybox grep 4294967295 /proc/self/uid_map";  upload "code" {}`, asRoot),
		fmt.Sprintf(`image = %q;  args = ["./run.sh", "one"];  upload "code" {}`, asApp),
		fmt.Sprintf("image = %q;  %s;  %s", asRoot, useMounts, mounts),
		fmt.Sprintf("image = %q;  %s;  %s", asApp, useMounts, mounts),
		fmt.Sprintf(`image = %q;  command = "cd /app && ./run.sh setting"
			upload "app.conf" { path = "/app/lib/word" };  upload "code" { path = "/app" }`, asApp),
		`command = "cd -P src && ./run.sh one";  upload "code" { path = "src" }`, // only root can enter the sandbox's parent folders
		`command = "cd /srv && [ $(cat lib/word) = one ] && ! touch x";  upload "code" {;  path = "/srv";  read_only = true;  }`,
	} {
		r := u.mezzo("job", "run", p.job(fmt.Sprint("job", n), "", task))
		if says(t, r, 0, "succeeded"); strings.Contains(r.Stderr, `uploaded "code"`) {
			t.Error("the same folder was sent again")
		}
	}
}

func uploadsArePrivate(t *testing.T, owner, other *user, p project) {
	t.Log("another team can't use an upload, or learn that it exists")
	var history []api.Revision
	must(t, owner.client.Get(t.Context(), "/v1/history/array", &history))
	digest := history[0].Spec.Task.Uploads[0].Digest
	answers := map[string]bool{}
	for _, d := range []string{digest, sampleDigest} {
		r := other.mezzo("job", "run", p.job("copy", "", fmt.Sprintf(`command = "true";  upload "code" { digest = %q }`, d)))
		says(t, r, 1, "doesn't have upload")
		refusal := other.client.Get(t.Context(), "/uploads/ml/"+d, new(any))
		if status, ok := errors.AsType[*leader.StatusError](refusal); !ok || status.Status != http.StatusForbidden {
			t.Fatalf("a download without a token: %v", refusal)
		}
		answers[r.Stderr+refusal.Error()] = true
	}
	if len(answers) != 1 {
		t.Errorf("the answers differ: %v", answers)
	}
	says(t, other.mezzo("job", "run", "--team", "ml", p.job("copy", "", `command = "true";  upload "code" {}`)), 1, "isn't a member")
}

func TestBadUploads(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Start()
	s := c.NewJobs(rootTeam + "\nmax_upload_mib = 2\nteam_uploads_mib = 2")
	s.Start()
	u, p := newUser(t, leader.Login{}, s), newProject(t)
	run := func(name string) cluster.Result {
		return u.mezzo("job", "run", p.job(name, "", `command = "./run.sh one";  upload "code" {}`))
	}
	s.AwaitLog("msg=subscribed")
	uploadBreaksOff(t, s)

	p.addNoise("code/data/set", 3<<20)
	says(t, run("a"), 1, "limit of 2 MiB", "data/ (3 MiB)", ".gitignore")
	p.addNoise("code/data/set", 3<<19)
	must(t, os.Symlink("../app.conf", filepath.Join(p.dir, "code/outside")))
	says(t, run("a"), 1, "the link outside leads out of the folder")
	p.write("code/.mezzoignore", "outside")
	says(t, run("a"), 0, "succeeded")

	t.Log("an upload that is damaged or lost is sent again")
	must(t, os.Truncate(uploadsOf(s, "default")[0], 100))
	s.Kill()
	s.Start()
	s.AwaitLog("msg=subscribed")
	says(t, run("b"), 0, "uploaded", "succeeded")

	p.addNoise("code/data/set", 3<<19)
	says(t, run("c"), 1, "the uploads of team default take 1.5 MiB of 2 MiB", "--purge")
	says(t, u.mezzo("job", "run", p.job("d", "", `command = "true";  upload "nope" {}`)), 1, "nope doesn't exist")
}

func uploadBreaksOff(t *testing.T, s *cluster.Jobs) {
	conn, err := net.Dial("tcp", s.Address)
	must(t, err)
	defer conn.Close()
	offer := strings.Replace(sampleOffer, `"size": 2`, `"size": 1000000`, 1)
	_, err = io.WriteString(conn, fmt.Sprintf("PUT /v1/uploads/%s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s\n%s",
		sampleDigest, s.Address, len(offer)+1000001, offer, sampleArchive))
	must(t, err)
	await := func(files int) {
		cluster.Eventually(t, fmt.Sprintf("the scheduler has %d files", files), func() error {
			if found := uploadsOf(s, "default"); len(found) != files {
				return fmt.Errorf("it has %q", found)
			}
			return nil
		})
	}
	await(1)
	conn.Close()
	await(0)
}

func TestPoliciesDecideAboutUploads(t *testing.T) {
	t.Parallel()
	s, p := startGovernedSite(t), newProject(t)
	run := func(who, name string) cluster.Result {
		return s.as(who, "job", "run", p.job(name, "", `command = "./run.sh one";  upload "code" {}`))
	}
	says(t, run("vera", "site"), 1, "let vera run job site")
	says(t, run("ci", "other"), 1, "let ci run job other")
	says(t, run("ci", "site"), 0, "uploaded", "succeeded")
	s.hasRecord("ci", "UPLOAD", "team shop: job site, upload sha256:[0-9a-f]+", "allowed")

	t.Log("the token is in nothing that another team can read")
	for _, address := range []string{s.Address, s.Agents[0].Address} {
		if r := cluster.Ask(t, http.MethodGet, address, "/state", "", nil, loginOf("bob").Header()...); r.Status != http.StatusOK || strings.Contains(r.Body, "mezzo-upload") {
			t.Errorf("bob reads: %d %s", r.Status, r.Body)
		}
	}

	s.addRules(`deny contains "use an image" if { input.action == "run_job"; input.object.operation == "upload" }`)
	s.await("alice", "POST /v1/uploads/"+sampleDigest, sampleOffer, http.StatusForbidden)
	says(t, run("alice", "new"), 1, "use an image")
}
