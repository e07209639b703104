//go:build linux

package e2e

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func uri(value string, changes ...func(*mesos.CommandInfo_URI)) *mesos.CommandInfo_URI {
	u := &mesos.CommandInfo_URI{Value: &value}
	for _, c := range changes {
		c(u)
	}
	return u
}

func executable(u *mesos.CommandInfo_URI)  { u.Executable = proto.Bool(true) }
func unextracted(u *mesos.CommandInfo_URI) { u.Extract = proto.Bool(false) }

func outputFile(name string) func(*mesos.CommandInfo_URI) {
	return func(u *mesos.CommandInfo_URI) { u.OutputFile = &name }
}

// tarball makes a compressed archive of files by name.
func tarball(t *testing.T, files map[string]string) []byte {
	t.Helper()
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	w := tar.NewWriter(z)
	for name, content := range files {
		h := &tar.Header{Name: name, Mode: 0o644, Size: int64(len(content)), Typeflag: tar.TypeReg}
		if target, ok := strings.CutPrefix(content, "-> "); ok {
			h.Typeflag, h.Linkname, h.Size, content = tar.TypeSymlink, target, 0, ""
		}
		if err := w.WriteHeader(h); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write([]byte(content)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func zipped(t *testing.T, files map[string]string) []byte {
	t.Helper()
	var out bytes.Buffer
	w := zip.NewWriter(&out)
	for name, content := range files {
		f, err := w.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write([]byte(content)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// share serves a folder over HTTP.
func share(t *testing.T, dir string) string {
	t.Helper()
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	t.Cleanup(server.Close)
	return server.URL
}

// warehouse is a folder with something of each kind to fetch.
func warehouse(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, d := range []string{dir, filepath.Dir(dir)} {
		if err := os.Chmod(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	cluster.Write(t, dir, "plain.txt", "plain content\n")
	cluster.Write(t, dir, "tool", "#!/bin/sh\necho tool ran\n")
	cluster.Write(t, dir, "set.tar.gz", string(tarball(t, map[string]string{"inner/a.txt": "from the tarball\n"})))
	cluster.Write(t, dir, "set.zip", string(zipped(t, map[string]string{"z.txt": "from the zip\n"})))
	return dir
}

func TestFetching(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	dir := warehouse(t)
	web := share(t, dir)
	var tasks []*mesos.TaskInfo
	for name, base := range map[string]string{"file": "file://" + dir, "http": web, "path": dir} {
		tasks = append(tasks, cluster.Shell(name, `cat plain.txt && ./tool && cat inner/a.txt z.txt && test -x tool && test ! -x plain.txt && test -f set.tar.gz &&
test -s kept.tgz && test ! -e kept && cat deep/er/name && stat -c %U plain.txt deep/er/name`, cluster.User("nobody"), cluster.Fetching(
			uri(base+"/plain.txt"), uri(base+"/tool", executable), uri(base+"/set.tar.gz"), uri(base+"/set.zip"),
			uri(base+"/set.tar.gz", unextracted, outputFile("kept.tgz")), uri(base+"/plain.txt", outputFile("deep/er/name")),
		)))
	}
	f.Launch(tasks...)
	for _, task := range tasks {
		name := task.GetTaskId().GetValue()
		last := f.AwaitStatus(name, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
		got := ""
		if last.GetState() == mesos.TaskState_TASK_FINISHED {
			got = f.SandboxFile(c.Agents[0], name, "stdout")
		}
		if want := "plain content\ntool ran\nfrom the tarball\nfrom the zip\nplain content\nnobody\nnobody\n"; got != want {
			t.Errorf("%s: %s, %s: %q", name, last.GetState(), last.GetMessage(), got)
		}
	}
}

// A task whose URI can't be fetched, or would write outside of the sandbox, fails before it starts. The message has the
// URI.
func TestFetchingFails(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	dir := warehouse(t)
	web := share(t, dir)
	outside := filepath.Join(t.TempDir(), "outside")
	cluster.Write(t, dir, "dotdot.tar.gz", string(tarball(t, map[string]string{"../../../../../../../../../.." + outside: "escaped"})))
	cluster.Write(t, dir, "dotdot.zip", string(zipped(t, map[string]string{"../../../../../../../../../.." + outside: "escaped"})))
	cluster.Write(t, dir, "link.tar.gz", string(tarball(t, map[string]string{"out": "-> " + filepath.Dir(outside), "out/outside": "escaped"})))
	cluster.Write(t, dir, "broken.tar.gz", "this is no archive")
	secret := cluster.Write(t, t.TempDir(), "secret", "nobody may read this")
	if err := os.Chmod(secret, 0o600); err != nil {
		t.Fatal(err)
	}
	cases := map[string]*mesos.CommandInfo_URI{
		"no-file":         uri("file://" + dir + "/absent"),
		"http-404":        uri(web + "/absent"),
		"nobody-listens":  uri("http://" + cluster.FreeAddress(t) + "/x"),
		"scheme":          uri("gopher://somewhere/x"),
		"output-dotdot":   uri(web+"/plain.txt", outputFile("../escaped")),
		"output-absolute": uri(web+"/plain.txt", outputFile("/tmp/escaped")),
		"tar-dotdot":      uri(web + "/dotdot.tar.gz"),
		"tar-link":        uri(web + "/link.tar.gz"),
		"zip-dotdot":      uri(web + "/dotdot.zip"),
		"broken":          uri(web + "/broken.tar.gz"),
		"unreadable":      uri("file://" + secret),
	}
	var tasks []*mesos.TaskInfo
	for name, u := range cases {
		tasks = append(tasks, cluster.Shell(name, "echo started", cluster.User("nobody"), cluster.Fetching(u)))
	}
	f.Launch(tasks...)
	for name, u := range cases {
		last := f.AwaitStatus(name, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
		if got := cluster.States(f.History(name)); got != "FAILED" || last.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LAUNCH_FAILED {
			t.Errorf("%s: %s, %s: %s", name, got, last.GetReason(), last.GetMessage())
		}
		if !strings.Contains(last.GetMessage(), u.GetValue()) {
			t.Errorf("%s: the message does not name the URI: %s", name, last.GetMessage())
		}
	}
	if cluster.Exists(outside) || cluster.Exists("/tmp/escaped") {
		t.Error("something was written outside of the sandbox")
	}
}

// If a task is killed while its URIs are fetched, the download ends, too.
func TestKillWhileFetching(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	asked := make(chan struct{}, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "beginning")
		w.(http.Flusher).Flush()
		asked <- struct{}{}
		<-r.Context().Done()
	}))
	t.Cleanup(server.Close)
	f.Launch(cluster.Shell("slow", "true", cluster.Fetching(uri(server.URL+"/slow"))))
	<-asked
	f.Kill("slow", 0)
	if s := f.End("slow", "KILLED"); s.GetReason() != mesos.TaskStatus_REASON_TASK_KILLED_DURING_LAUNCH {
		t.Errorf("the reason is %s", s.GetReason())
	}
}

// Sites can fetch from other systems with programs of their own, which run as the task's user. A program can use more memory than
// mezzo-fetch.
func TestFetchingByPrograms(t *testing.T) {
	t.Parallel()
	dir := warehouse(t)
	program := cluster.Write(t, dir, "fetch-s3", "#!/bin/sh\n[ $(ulimit -S -d) = $(ulimit -H -d) ] || exit 9\ncase $1 in s3://bucket/*) echo \"$(id -un) got $1\";; *) echo no such bucket >&2; exit 1;; esac\n")
	if err := os.Chmod(program, 0o755); err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, cluster.Site{Agent: fmt.Sprintf("  fetcher_programs = { s3 = %q }", program)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Launch(cluster.Shell("fetched", "cat key", cluster.User("nobody"), cluster.Fetching(uri("s3://bucket/key"))))
	f.End("fetched", "STARTING RUNNING FINISHED")
	if got := f.SandboxFile(a, "fetched", "stdout"); got != "nobody got s3://bucket/key\n" {
		t.Errorf("the file has %q", got)
	}
	f.Launch(cluster.Shell("unfetched", "true", cluster.Fetching(uri("s3://other/key"))))
	if s := f.End("unfetched", "FAILED"); !strings.Contains(s.GetMessage(), "no such bucket") {
		t.Errorf("the message is %q", s.GetMessage())
	}
}

// Tasks of one user share what they download with cache = true, and can't change it for each other.
func TestFetcherCache(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	dir := warehouse(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		http.FileServer(http.Dir(dir)).ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	shared := func(u *mesos.CommandInfo_URI) { u.Cache = proto.Bool(true) }
	for round := range 2 {
		var tasks []*mesos.TaskInfo
		for _, user := range []string{"nobody", "root"} {
			for n := range 3 {
				tasks = append(tasks, cluster.Shell(fmt.Sprint(user, round, n), "cat inner/a.txt plain.txt; stat -c %U plain.txt; ls; echo changed >plain.txt",
					cluster.User(user), cluster.Fetching(uri(server.URL+"/set.tar.gz", shared), uri(server.URL+"/plain.txt", shared))))
			}
		}
		f.Launch(tasks...)
		for _, task := range tasks {
			id := task.GetTaskId().GetValue()
			f.End(id, "STARTING RUNNING FINISHED")
			want := "from the tarball\nplain content\n" + task.GetCommand().GetUser() + "\ninner\nplain.txt\nstderr\nstdout\n"
			if got := f.SandboxFile(a, id, "stdout"); got != want {
				t.Errorf("%s has\n%s\nwant\n%s", id, got, want)
			}
		}
	}
	if n := requests.Load(); n != 4 {
		t.Errorf("there were %d requests for two files and two users", n)
	}
	var metrics map[string]float64
	if err := cluster.GetJSON(a.Address, "/metrics/snapshot", &metrics); err != nil || metrics["containerizer/fetcher/cache_size_used_bytes"] == 0 || metrics["containerizer/fetcher/cache_size_total_bytes"] != 2<<30 {
		t.Errorf("the cache's metrics: %v, %v", err, metrics["containerizer/fetcher/cache_size_used_bytes"])
	}
}

// The agent keeps a task's downloads for the cache until it has all of them. Together, they can't be much larger than the task's limit.
func TestCachedDownloadsShareTheLimit(t *testing.T) {
	t.Parallel()
	var downloads atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		downloads.Add(1)
		_, _ = w.Write(make([]byte, 600<<10))
	}))
	t.Cleanup(server.Close)
	var uris []*mesos.CommandInfo_URI
	for i := range 10 {
		uris = append(uris, uri(fmt.Sprint(server.URL, "/file", i), func(u *mesos.CommandInfo_URI) { u.Cache = proto.Bool(true) }))
	}
	f := cluster.Subscribe(t, cluster.Start(t, cluster.Site{Agent: `fetcher_max_size = "1MiB"`}))
	if s := ending(f, cluster.Shell("task", "true", cluster.Fetching(uris...))); !strings.Contains(s.GetMessage(), "fetcher_max_size") || downloads.Load() != 2 {
		t.Errorf("after %d downloads, the task ends with %q", downloads.Load(), s.GetMessage())
	}
}
